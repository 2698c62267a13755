import CLinux
import Glibc
import PatinaCore
import PatinaIO

/// Runs the command of a script check.
enum CheckScript {
    /// Blocks until the command exits, or is killed at the time limit.
    ///
    /// - Parameter outputLimit: how many bytes to keep from the end of its output.
    static func run(_ words: [String], limit: Duration, outputLimit: Int) -> CheckResult {
        guard let program = words.first else { return CheckResult(.critical, "there is no program to run") }
        var pipe: [CInt] = [-1, -1]
        guard pipe2(&pipe, O_CLOEXEC) == 0 else { return CheckResult(.critical, SystemError("pipe2").reason) }
        defer { close(pipe[0]) }
        let process: pid_t
        do throws(SystemError) {
            defer { close(pipe[1]) }
            process = try spawnProcess(program, Array(words.dropFirst()), environment: Environment.variables, output: pipe[1])
        } catch {
            return CheckResult(.critical, "cannot run '\(program)': \(error.reason)")
        }
        Sockets.setNonBlocking(pipe[0])
        var output: [UInt8] = []
        let ending = waitForProcess(process, atMost: limit, output: pipe[0]) { read(pipe[0], &output, outputLimit) }
        read(pipe[0], &output, outputLimit)
        let text = String(decoding: output, as: UTF8.self)
        guard !ending.wasKilled else { return CheckResult(.critical, "timed out after \(limit)\n\(text)") }
        switch ending.status {
        case 0: return CheckResult(.passing, text)
        case 0x100: return CheckResult(.warning, text)
        case nil: return CheckResult(.critical, "the command's exit status is not available\n\(text)")
        default: return CheckResult(.critical, text)
        }
    }

    /// Drains the pipe, so that the command never blocks on its output.
    private static func read(_ descriptor: CInt, _ output: inout [UInt8], _ limit: Int) {
        var buffer = [UInt8](repeating: 0, count: 65_536)
        while true {
            let count = Glibc.read(descriptor, &buffer, buffer.count)
            guard count > 0 else { return }
            output += buffer[..<count]
            if output.count > limit { output.removeFirst(output.count - limit) }
        }
    }
}
