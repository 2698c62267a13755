import Glibc
import PatinaAgent
import PatinaCommandLine
import PatinaIO
import PatinaLive
import PatinaPostgresCatalog

/// The entry point: parses the command line, runs the command, and converts errors to a message and an exit code.
@main
enum Main {
    static func main() async {
        // This must come first. The agent handles these signals, and one that arrives before its handlers are installed must not terminate
        // it. Other commands keep the default behaviour.
        if ProgramArguments.all.contains("agent") { for number in [SIGHUP, SIGUSR1, SIGUSR2] { signal(number, SIG_IGN) } }
        // This unblocks signals, so pending ones are delivered here.
        InheritedState.reset()
        Scheduling.prepareIfLiveChild()
        // Any command may open a database whose schema calls them.
        StoredExpressions.provide()
        let isCorrosion = Dialect.current == .corrosion
        let style: ParsingStyle = isCorrosion ? .clap(name: "corrosion", version: "corrosion \(Version.corrosion)") : .own
        let heading = isCorrosion ? "" : "error: "
        do {
            if ProgramArguments.all.isEmpty { throw Failure("the program cannot read its arguments: mount /proc") }
            switch try Patina.parse(Array(ProgramArguments.all.dropFirst()), style: style) {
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

/// Thrown by a command that ran to completion and reports its result through a non-zero exit code.
struct ExitCode: Error {
    let value: Int32

    init(_ value: Int32) { self.value = value }
}

/// Thrown by a command that failed. The message tells the user what failed and what to do.
struct Failure: Error, CustomStringConvertible {
    let message: String
    /// 1 if the operation failed, 2 if the arguments were invalid.
    let code: Int32

    init(_ message: String, code: Int32 = 1) {
        self.message = message
        self.code = code
    }

    var description: String { message }
}
