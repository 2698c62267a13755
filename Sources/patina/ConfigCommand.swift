import PatinaAgent
import PatinaCommandLine

struct ConfigCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "config", abstract: "Checks a configuration file, or prints one to begin with.",
        subcommands: [ConfigCheck.self, ConfigSample.self])
}

struct ConfigCheck: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "check", abstract: "Reads the configuration as an agent would, and says what is wrong with it.",
        discussion: """
            The environment counts as it does for an agent. Nothing is started, and no file that the configuration names is read. Keys \
            that nobody knows are warnings; one that seems to decide who gets in is an error, as it is for an agent.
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

struct ConfigSample: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "sample", abstract: "Prints a configuration file that has every key, with what it means and its default.")

    func run() throws {
        Output.bytes(Array(Settings.sample.utf8))
        Output.flush()
    }
}
