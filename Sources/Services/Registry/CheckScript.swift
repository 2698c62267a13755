import CLinux
import Glibc
import PatinaCore
import PatinaIO

/// Runs a program that says how something is.
enum CheckScript {
    /// Blocks until it ends, or is ended because it took too long.
    ///
    /// - Parameter outputLimit: bytes of its output that are kept, the last.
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
        Sockets.neverWait(pipe[0])
        var output: [UInt8] = []
        let ending = waitForProcess(process, atMost: limit, output: pipe[0]) { read(pipe[0], &output, outputLimit) }
        read(pipe[0], &output, outputLimit)
        let text = String(decoding: output, as: UTF8.self)
        guard !ending.wasKilled else { return CheckResult(.critical, "it took longer than \(limit)\n\(text)") }
        switch ending.status {
        case 0: return CheckResult(.passing, text)
        case 0x100: return CheckResult(.warning, text)
        case nil: return CheckResult(.critical, "the system does not tell how it ended\n\(text)")
        default: return CheckResult(.critical, text)
        }
    }

    /// Takes what is there, so that the program never waits for us.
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
