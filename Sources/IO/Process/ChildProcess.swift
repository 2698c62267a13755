import CLinux
import Glibc
import Synchronization

/// A running child process whose output is appended to a file. Its standard input is a pipe that closes when this process exits, so a child
/// that watches its input never outlives its parent.
package final class ChildProcess: Sendable {
    /// How a process ended.
    package enum Ending: Sendable, Equatable, CustomStringConvertible {
        case exited(Int32)
        case killed(signal: Int32)

        package var description: String {
            switch self {
            case .exited(let code): "exited with code \(code)"
            case .killed(let signal): "was killed by signal \(signal)"
            }
        }

        /// Decodes a `waitpid` status.
        fileprivate init(status: CInt) {
            let signal = status & 0x7F
            self = signal == 0 ? .exited(status >> 8 & 0xFF) : .killed(signal: signal)
        }
    }

    /// Why the process could not be started.
    package struct Failure: Error, CustomStringConvertible {
        package let description: String
    }

    package let identifier: Int32
    /// The write end of the child's standard input.
    private let input: CInt
    /// Locked while a signal is sent and while the child is reaped, because its PID may be reused afterwards.
    private let isGone = Mutex(false)
    private let ended = OneShot<Ending>()

    /// Starts the executable.
    /// - Parameters:
    ///   - environment: overrides the variables of this process.
    ///   - inherits: if false, the child gets only `environment`.
    ///   - output: the file that standard output and standard error are appended to.
    ///   - ended: called once, from any thread, when the process has exited.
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

    /// Sends a signal. Does nothing if the process has exited.
    package func signal(_ number: Int32) {
        isGone.withLock { isGone in
            if !isGone { Glibc.kill(identifier, number) }
        }
    }

    /// Sends SIGKILL.
    package func kill() { signal(SIGKILL) }

    /// Waits for the process to exit, even in a cancelled task.
    package func waitUntilEnded() async -> Ending {
        let ending = await Task { [ended] in await ended.wait() }.value
        guard let ending else { preconditionFailure("an uncancelled task must wait until the process exits") }
        return ending
    }

    private func reap() -> Ending {
        var information = siginfo_t()
        // WNOWAIT leaves the zombie in place, so that its PID is not reused yet.
        while waitid(P_PID, id_t(identifier), &information, WEXITED | CInt(WNOWAIT)) != 0, errno == EINTR {}
        return isGone.withLock { isGone in
            var status: CInt = 0
            while waitpid(identifier, &status, 0) < 0, errno == EINTR {}
            OrphanReaper.forget(identifier)
            isGone = true
            return Ending(status: status)
        }
    }
}
