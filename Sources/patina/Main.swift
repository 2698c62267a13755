import Glibc
import PatinaAgent
import PatinaCommandLine
import PatinaIO
import PatinaLive

/// Parses, runs, and turns whatever went wrong into a message on standard error and an exit code.
@main
enum Main {
    static func main() async {
        // First of all: an agent makes something else of these signals, and one that comes before there is an agent must
        // not end it. To other commands they mean what they always do.
        if CommandLine.arguments.contains("agent") { for number in [SIGHUP, SIGUSR1, SIGUSR2] { signal(number, SIG_IGN) } }
        // Signals that were blocked come now.
        Inheritance.settle()
        Scheduling.prepareIfLiveAgent()
        let isCorrosion = Dialect.current == .corrosion
        let manner: Manner = isCorrosion ? .clap(name: "corrosion", version: "corrosion \(Version.corrosion)") : .own
        let heading = isCorrosion ? "" : "error: "
        do {
            if CommandLine.arguments.isEmpty { throw Failure("the program cannot read its arguments: mount /proc") }
            switch try Patina.parse(Array(CommandLine.arguments.dropFirst()), manner: manner) {
            case .run(let command): try await command.run()
            case .show(let text): Output.line(text)
            }
            Output.flush()
        } catch let failure as Failure {
            Output.error(heading + failure.message)
            exit(failure.code)
        } catch let code as ExitCode {
            Output.flush()
            exit(code.value)
        } catch let error as UsageError {
            Output.error("\(error)")
            exit(2)
        } catch {
            Output.error("\(heading)\(error)")
            exit(1)
        }
    }
}

/// A command did its work, and has an answer that programs read off its exit code.
struct ExitCode: Error {
    let value: Int32

    init(_ value: Int32) { self.value = value }
}

/// A command could not do its work. The message is for the user; it says what, where, and what to do about it.
struct Failure: Error {
    let message: String
    /// 1: it failed. 2: what was asked for made no sense.
    let code: Int32

    init(_ message: String, code: Int32 = 1) {
        self.message = message
        self.code = code
    }
}
