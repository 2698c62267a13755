import PatinaAgent
import PatinaCommandLine

/// The command group `patina log`.
struct LogCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "log", abstract: "Change the log level of the running agent.",
        subcommands: [LogSetCommand.self, LogResetCommand.self])
}

/// The command `patina log set`.
struct LogSetCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "set", abstract: "Set the agent's log filter until it exits or `patina debug log reset` is run.")

    @OptionGroup(title: "Global options") var global: GlobalOptions

    @Argument(help: "A level (trace, debug, info, warn, error, off), with optional overrides per component: info,patina.http=debug.")
    var filter: String

    func run() async throws { try await AdminAnswer(to: .setLogFilter(filter), global).printResult() }
}

/// The command `patina log reset`.
struct LogResetCommand: ParsableCommand {
    static let configuration = CommandConfiguration(commandName: "reset", abstract: "Restore the log filter that the agent started with.")

    @OptionGroup(title: "Global options") var global: GlobalOptions

    func run() async throws { try await AdminAnswer(to: .resetLogFilter, global).printResult() }
}
