import PatinaAgent
import PatinaCommandLine

/// The command group `patina config`.
struct ConfigCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "config", abstract: "Validate a configuration file, or print a sample.",
        subcommands: [ConfigCheck.self, ConfigSample.self])
}

/// The command `patina config check`.
struct ConfigCheck: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "check", abstract: "Validate the configuration as the agent does.",
        discussion: """
            Environment variables apply as they do for the agent. The command starts nothing and does not read the files that the \
            configuration refers to. An unknown key is a warning, or an error if it looks like a security setting.
            """)

    @OptionGroup(title: "Global options") var global: GlobalOptions

    func run() throws {
        let configuration = try global.configuration(for: .agent)
        for warning in configuration.warnings { Output.error("warning: \(warning)") }
        let count = configuration.warnings.count
        Output.line(
            "\(global.configurationPath) is \(count == 0 ? "good" : "accepted, with \(count) \(count == 1 ? "warning" : "warnings")")")
        Output.flush()
    }
}

/// The command `patina config sample`.
struct ConfigSample: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "sample", abstract: "Print a sample configuration with every key, its description and its default.")

    func run() throws {
        Output.bytes(Array(Settings.sample.utf8))
        Output.flush()
    }
}
