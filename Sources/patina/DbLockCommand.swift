import Glibc
import PatinaCommandLine
import PatinaIO
import PatinaStore
import PatinaTemplates
import Synchronization

/// The command `patina db lock`.
struct DbLock: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "lock", abstract: "Run a command while writes to the database are blocked.",
        discussion: """
            Use this to take a file system snapshot, which must include both the database file and PATH-wal. The command waits up to 30 \
            seconds for a running transaction. While the lock is held, the agent serves queries; writes wait and may fail after 5 \
            seconds, and replicated changes are applied afterwards. `patina backup` needs no lock.

            Exit codes: the exit code of the command; 1 if it was killed by a signal or could not be started, or if the database could \
            not be locked.
            """)

    @OptionGroup(title: "Global options") var global: GlobalOptions

    @Argument(
        help: ArgumentHelp("The command, as one argument. It is split into words as in a shell, without expansion.", valueName: "cmd"))
    var command: String

    func run() throws {
        let words: [String]
        do { words = try ShellWords.split(command) } catch { throw Failure("\(error)", code: 2) }
        guard !words.isEmpty else { throw Failure("the command is empty: pass one, as in db lock 'cp -a /var/lib/patina /mnt'", code: 2) }
        let path = try global.databasePath()
        CommandLog.main.write(.info, "Opening DB file at \(path)")
        CommandLog.main.write(.info, "Acquiring lock...")
        let began = ContinuousClock.now
        let lock: WriteLock
        do { lock = try WriteLock(path: path) } catch { throw Failure("\(path) cannot be locked: \(error)") }
        defer { lock.release() }
        CommandLog.main.write(.info, "Lock acquired after \(CellText.seconds(began.duration(to: .now)))s")
        CommandLog.main.write(.info, "Launching command \(command)")
        let code = try Self.runInOurPlace(words)
        CommandLog.main.write(.info, "Exited with code: \(code.map { "Some(\($0))" } ?? "None")")
        if code != 0 { throw ExitCode(code ?? 1) }
    }

    /// The process ID of the command, or 0 before it has started.
    private static let child = Atomic<pid_t>(0)

    /// Runs a program that inherits our terminal, which `spawnProcess` does not allow. Returns its exit code, or nil if a signal killed it.
    private static func runInOurPlace(_ words: [String]) throws -> Int32? {
        // The lock must outlive the command, so termination signals are forwarded to it. A terminal already sends Ctrl-C to both processes.
        let passOn: @convention(c) (CInt) -> Void = { number in
            let process = DbLock.child.load(ordering: .relaxed)
            if process == 0 { _exit(1) }
            if number != SIGINT || tcgetpgrp(STDIN_FILENO) != getpgrp() { kill(process, number) }
        }
        for number in [SIGTERM, SIGHUP, SIGINT] {
            // A signal that the caller ignores, as `nohup` does, stays ignored in both processes.
            let previous = signal(number, SIG_IGN)
            if unsafeBitCast(previous, to: Int.self) != unsafeBitCast(SIG_IGN, to: Int.self) { signal(number, passOn) }
        }
        signal(SIGCHLD, SIG_DFL)
        let arguments = words.map { strdup($0) } + [nil]
        let variables =
            Environment.variables.filter { !Environment.isForMainProcess($0.key) }.map { strdup("\($0.key)=\($0.value)") } + [nil]
        defer { for text in arguments + variables { free(text) } }
        // Threads of Swift's pool block signals, which the command is not to inherit.
        var (attributes, none) = (posix_spawnattr_t(), sigset_t())
        posix_spawnattr_init(&attributes)
        defer { posix_spawnattr_destroy(&attributes) }
        sigemptyset(&none)
        posix_spawnattr_setsigmask(&attributes, &none)
        posix_spawnattr_setflags(&attributes, Int16(POSIX_SPAWN_SETSIGMASK))
        var process: pid_t = 0
        let failure = posix_spawnp(&process, words[0], nil, &attributes, arguments, variables)
        guard failure == 0 else { throw Failure("\(words[0]) cannot be started: \(String(cString: strerror(failure)))") }
        child.store(process, ordering: .relaxed)
        var status: CInt = 0
        while waitpid(process, &status, 0) < 0 {
            guard errno == EINTR else { return nil }
        }
        return status & 0x7F == 0 ? status >> 8 & 0xFF : nil
    }
}
