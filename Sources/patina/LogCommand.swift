import PatinaAgent
import PatinaCommandLine

struct LogCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "log", abstract: "Changes what the agent on this host logs, while it runs.",
        subcommands: [LogSetCommand.self, LogResetCommand.self])
}

struct LogSetCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "set", abstract: "Has the agent log what a filter lets pass, until it ends or `patina log reset` is called.")

    @OptionGroup(title: "Global options") var global: GlobalOptions

    @Argument(help: "A level (trace, debug, info, warn, error, off), and exceptions for parts of the agent: info,patina.http=debug.")
    var filter: String

    func run() async throws { try await AdminAnswer(to: .setLogFilter(filter), global).tell() }
}

struct LogResetCommand: ParsableCommand {
    static let configuration = CommandConfiguration(commandName: "reset", abstract: "Has the agent log what it did at its start.")

    @OptionGroup(title: "Global options") var global: GlobalOptions

    func run() async throws { try await AdminAnswer(to: .resetLogFilter, global).tell() }
}
