import CLinux
import Glibc
import PatinaCore

/// Starts a program in a process group of its own, with no signal blocked or ignored: a terminal's Ctrl-C is for the parent, which ends
/// its children in good order. It may open as many files as this process could when it started (`OpenFiles`).
///
/// - Parameters:
///   - executable: a path, or a name that is looked for in `PATH`.
///   - environment: all of the child's variables, but for those with secrets of this program's (`Environment.isSecret`) and those
///     that systemd addresses to this process (`Environment.isForMainProcess`).
///   - keepsSecrets: the child is this program again, and gets them as well.
///   - input: what its standard input is; nil: ours.
///   - output: where its standard output and error go; nil: where ours do.
package func spawnProcess(
    _ executable: String, _ arguments: [String], environment: [String: String], keepsSecrets: Bool = false, input: CInt? = nil,
    output: CInt? = nil
) throws(SystemError) -> pid_t {
    // A process that ignores it, as it may have been told by its parent, is not told how its children end (wait(2)).
    signal(SIGCHLD, SIG_DFL)
    var words = ([executable] + arguments).map { strdup($0) } + [nil]
    let environment = environment.filter { (keepsSecrets || !Environment.isSecret($0.key)) && !Environment.isForMainProcess($0.key) }
    var variables = environment.map { strdup("\($0.key)=\($0.value)") } + [nil]
    defer { for text in words + variables { free(text) } }
    var identifier: pid_t = 0
    let files = OpenFiles.limitOfChildren ?? 0
    // A child has the priority of the thread that starts it, and is to have that of this process. 0 is the calling thread.
    let threads = __priority_which_t(PRIO_PROCESS.rawValue)
    let priority = getpriority(threads, 0)
    _ = setpriority(threads, 0, getpriority(threads, id_t(getpid())))
    defer { _ = setpriority(threads, 0, priority) }
    let code = Orphans.start { child in
        let code = patina_spawn(&child, executable, &words, &variables, input ?? -1, output ?? -1, files)
        identifier = child
        return code
    }
    guard code == 0 else { throw SystemError("posix_spawn", code: code) }
    return identifier
}

/// How a child ended.
package struct ProcessEnding: Sendable {
    /// What `waitpid` says; nil when the system does not tell.
    package let status: CInt?
    /// Its time was over.
    package let wasKilled: Bool
}

/// Waits for a child that `spawnProcess` started, and ends it with all that it started when it takes too long. Blocks.
///
/// - Parameters:
///   - output: what the child writes into; nil: nobody reads that here.
///   - meanwhile: called again and again until then, and as soon as there is something to read.
package func waitForProcess(
    _ process: pid_t, atMost limit: Duration, output: CInt? = nil, meanwhile: () -> Void = {}
) -> ProcessEnding {
    defer { Orphans.forget(process) }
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
            // A pipe holds little, and the child waits while it is full.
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
