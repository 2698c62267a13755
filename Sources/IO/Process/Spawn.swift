import CLinux
import Glibc
import PatinaCore

/// Starts a program in its own process group, with no signal blocked or ignored. Ctrl-C then reaches only the parent, which stops its
/// children in order. The child gets the open-file limit that this process started with (`OpenFiles`).
///
/// - Parameters:
///   - executable: a path, or a name to look up in `PATH`.
///   - environment: the child's variables. Patina's secrets (`Environment.isSecret`) and systemd's variables for the main process
/// (`Environment.isForMainProcess`) are removed.
///   - keepsSecrets: passes the secrets on, for a child that is Patina itself.
///   - input: the child's standard input; nil to inherit.
///   - output: the child's standard output and error; nil to inherit.
package func spawnProcess(
    _ executable: String, _ arguments: [String], environment: [String: String], keepsSecrets: Bool = false, input: CInt? = nil,
    output: CInt? = nil
) throws(SystemError) -> pid_t {
    // If SIGCHLD is ignored, which can be inherited, the exit status of children is lost (wait(2)).
    signal(SIGCHLD, SIG_DFL)
    var words = ([executable] + arguments).map { strdup($0) } + [nil]
    let environment = environment.filter { (keepsSecrets || !Environment.isSecret($0.key)) && !Environment.isForMainProcess($0.key) }
    var variables = environment.map { strdup("\($0.key)=\($0.value)") } + [nil]
    defer { for text in words + variables { free(text) } }
    var identifier: pid_t = 0
    let files = OpenFiles.limitOfChildren ?? 0
    // A child inherits the priority of the spawning thread, but should get the process's. 0 means the calling thread.
    let threads = __priority_which_t(PRIO_PROCESS.rawValue)
    let priority = getpriority(threads, 0)
    _ = setpriority(threads, 0, getpriority(threads, id_t(getpid())))
    defer { _ = setpriority(threads, 0, priority) }
    let code = OrphanReaper.start { child in
        let code = patina_spawn(&child, executable, &words, &variables, input ?? -1, output ?? -1, files)
        identifier = child
        return code
    }
    guard code == 0 else { throw SystemError("posix_spawn", code: code) }
    return identifier
}

/// How a child process exited.
package struct ProcessEnding: Sendable {
    /// The `waitpid` status; nil if it is unavailable.
    package let status: CInt?
    /// The child was killed because it timed out.
    package let wasKilled: Bool
}

/// Blocks until a child of `spawnProcess` exits, and kills its process group after `limit`.
///
/// - Parameters:
///   - output: the read end of the child's output pipe, if the caller reads it.
///   - meanwhile: called repeatedly while waiting, and as soon as there is output to read.
package func waitForProcess(
    _ process: pid_t, atMost limit: Duration, output: CInt? = nil, meanwhile: () -> Void = {}
) -> ProcessEnding {
    defer { OrphanReaper.forget(process) }
    let deadline = Instant.now + limit
    var status: CInt = 0
    var pause: UInt32 = 500
    var wasKilled = false
    var isOpen = output != nil
    while true {
        let found = waitpid(process, &status, WNOHANG)
        if found == process { return ProcessEnding(status: status, wasKilled: wasKilled) }
        if found < 0, errno != EINTR { return ProcessEnding(status: nil, wasKilled: wasKilled) }
        if !wasKilled, Instant.now > deadline {
            kill(-process, SIGKILL)
            wasKilled = true
        }
        meanwhile()
        if let output, isOpen {
            // Wake up for output: the child blocks while its pipe is full.
            var wanted = pollfd(fd: output, events: Int16(POLLIN), revents: 0)
            let isReady = poll(&wanted, 1, CInt(max(1, pause / 1_000))) > 0
            isOpen = !isReady || CInt(wanted.revents) & POLLIN != 0
            if isReady, isOpen { continue }
        } else {
            usleep(pause)
        }
        pause = min(pause * 2, 20_000)
    }
}
