import Glibc
import PatinaCommandLine
import PatinaIO
import PatinaStore
import PatinaTemplates
import Synchronization

struct DbLock: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "lock", abstract: "Runs a command while nobody can change the database's files.",
        discussion: """
            For snapshots of a file system and the like; the database is its file together with PATH-wal. Waits up to 30 seconds for a \
            transaction that is under way. Meanwhile the agent answers queries; writes wait, and may fail after 5 s. What other nodes \
            wrote comes afterwards. `patina backup` makes a copy without holding anybody up.

            Exit codes: that of the command; 1 when a signal ended it, it cannot be started, or the database cannot be locked.
            """)

    @OptionGroup(title: "Global options") var global: GlobalOptions

    @Argument(
        help: ArgumentHelp("The command, as one argument. It is cut into words as by a shell; nothing is expanded.", valueName: "cmd"))
    var command: String

    func run() throws {
        let words: [String]
        do { words = try ShellWords.split(command) } catch { throw Failure("\(error)", code: 2) }
        guard !words.isEmpty else { throw Failure("the command is empty: name one, as in db lock 'cp -a /var/lib/patina /mnt'", code: 2) }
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

    /// The command that runs; 0 before there is one.
    private static let child = Atomic<pid_t>(0)

    /// Runs a program with our terminal, which one of `spawnProcess` could not read. Returns its exit code; nil when a signal ended it.
    private static func runInOurPlace(_ words: [String]) throws -> Int32? {
        // The lock must outlast the command, so what would end us is passed on. A terminal sends its Ctrl-C to both.
        let passOn: @convention(c) (CInt) -> Void = { number in
            let process = DbLock.child.load(ordering: .relaxed)
            if process == 0 { _exit(1) }
            if number != SIGINT || tcgetpgrp(STDIN_FILENO) != getpgrp() { kill(process, number) }
        }
        for number in [SIGTERM, SIGHUP, SIGINT] {
            // What the caller ignores, as `nohup` does, stays so for both.
            let former = signal(number, SIG_IGN)
            if unsafeBitCast(former, to: Int.self) != unsafeBitCast(SIG_IGN, to: Int.self) { signal(number, passOn) }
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
