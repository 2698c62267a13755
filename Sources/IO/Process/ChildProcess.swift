import CLinux
import Glibc
import Synchronization

/// A running child process. Its output is appended to a file, and its standard input is a pipe that ends with us, so that a child that
/// watches its input never outlives its parent, however the parent ends.
package final class ChildProcess: Sendable {
    /// How a process ended.
    package enum Ending: Sendable, Equatable, CustomStringConvertible {
        case exited(Int32)
        case killed(signal: Int32)

        package var description: String {
            switch self {
            case .exited(let code): "exited with code \(code)"
            case .killed(let signal): "was ended by signal \(signal)"
            }
        }

        /// What `waitpid` says of a process that has ended.
        fileprivate init(status: CInt) {
            let signal = status & 0x7F
            self = signal == 0 ? .exited(status >> 8 & 0xFF) : .killed(signal: signal)
        }
    }

    /// Why it was not started, as a sentence.
    package struct Failure: Error, CustomStringConvertible {
        package let description: String
    }

    package let identifier: Int32
    /// The pipe's end that is ours.
    private let input: CInt
    /// Held while a signal is sent, and while the system lets go of the process: its number may be another's then.
    private let isGone = Mutex(false)
    private let ended = OneShot<Ending>()

    /// Starts the executable.
    /// - Parameters:
    ///   - environment: put over that of this process.
    ///   - inherits: false: it gets no variables but `environment`.
    ///   - output: the file that standard output and standard error are appended to.
    ///   - ended: called once, from any thread, when the process has ended.
    package init(
        executable: String, arguments: [String], environment: [String: String] = [:], inherits: Bool = true, output: String,
        ended: @escaping @Sendable (Ending) -> Void
    ) throws(Failure) {
        let log = open(output, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0o644)
        guard log >= 0 else { throw Failure(description: "cannot write \(output)") }
        defer { close(log) }
        var pipe: [CInt] = [-1, -1]
        guard pipe2(&pipe, O_CLOEXEC) == 0 else { throw Failure(description: "cannot start \(executable): \(SystemError("pipe2").reason)") }
        defer { close(pipe[0]) }
        let variables = inherits ? Environment.variables.merging(environment) { _, given in given } : environment
        do throws(SystemError) {
            identifier = try spawnProcess(
                executable, arguments, environment: variables, keepsSecrets: true, input: pipe[0], output: log)
        } catch {
            close(pipe[1])
            throw Failure(description: "cannot start \(executable): \(error.reason)")
        }
        input = pipe[1]
        startThread(named: "child \(identifier)") { [self] in
            let ending = reap()
            self.ended.complete(ending)
            ended(ending)
        }
    }

    deinit { close(input) }

    package var hasEnded: Bool { ended.current != nil }

    /// Sends a signal; nothing happens when the process has ended.
    package func signal(_ number: Int32) {
        isGone.withLock { isGone in
            if !isGone { Glibc.kill(identifier, number) }
        }
    }

    /// Ends it at once.
    package func kill() { signal(SIGKILL) }

    /// Waits for the end of the process, also in a cancelled task.
    package func waitUntilEnded() async -> Ending {
        let ending = await Task { [ended] in await ended.wait() }.value
        guard let ending else { preconditionFailure("a task that nobody cancels waits until there is something") }
        return ending
    }

    private func reap() -> Ending {
        var information = siginfo_t()
        // Leaves the process as it is, so that its number stays its own.
        while waitid(P_PID, id_t(identifier), &information, WEXITED | CInt(WNOWAIT)) != 0, errno == EINTR {}
        return isGone.withLock { isGone in
            var status: CInt = 0
            while waitpid(identifier, &status, 0) < 0, errno == EINTR {}
            Orphans.forget(identifier)
            isGone = true
            return Ending(status: status)
        }
    }
}
