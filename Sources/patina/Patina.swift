import PatinaAgent
import PatinaCommandLine
import PatinaProtocol

/// The command line. Everything below parses arguments, calls one module, and prints; the work is done there.
struct Patina: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "patina",
        abstract: "Replicates a SQLite database over a cluster by gossip, and simulates whole clusters of it.",
        discussion: """
            An agent keeps a SQLite database equal to those of all other agents of its cluster. Programs read and write it over HTTP at \
            the agent beside them, without waiting for the network. The same protocol runs in a deterministic simulator.

            Global options may stand before or after the command. What they leave open is taken from the configuration file.

            This is Patina \(Version.current). Called as corrosion, by a link, it prints what Corrosion prints: docs/reference/command-line.md.

            Exit codes: 0 success; 1 the command failed, or a check of a simulation did; 2 the arguments, or the scenario, made no sense.
            """,
        version: Version.current,
        subcommands: [
            AgentCommand.self, Query.self, Execute.self, FeedCommand.self, TemplateCommand.self, ServiceCommand.self, ConsulCommand.self,
            StatusCommand.self,
            InitCommand.self, ConfigCommand.self, TableCommand.self, QuarantineCommand.self, TokenCommand.self, ImportCommand.self,
            SyncCommand.self, ActorCommand.self, SubsCommand.self, LogCommand.self, PlumtreeCommand.self, ReloadDictionaries.self,
            Cluster.self, Reload.self, BackupCommand.self, RestoreCommand.self, TLS.self, Db.self, SchemaCommand.self, Sim.self,
            Live.self, Compare.self, Dev.self,
        ])

    @OptionGroup(title: "Global options") var global: GlobalOptions
}

/// Options that every command takes, before or after its name.
struct GlobalOptions: ParsableArguments {
    @Option(name: [.short, .customLong("config")], help: ArgumentHelp("The configuration file.", valueName: "path"))
    var configurationPath = HostSetup.usualConfiguration

    /// Whether the command line says where the configuration is.
    var namesConfiguration: Bool { _configurationPath.isGiven }

    @Option(
        help: ArgumentHelp(
            "The agent's HTTP interface, in place of the configuration's: ip:port, https://host:port or unix:/path.", valueName: "address"),
        transform: { try APILocation(argument: $0) })
    var apiAddr: APILocation?

    @Option(help: ArgumentHelp("The database file, in place of the configuration's db.path.", valueName: "path"))
    var dbPath: String?

    @Option(help: ArgumentHelp("The agent's admin socket, in place of the configuration's admin.uds_path.", valueName: "path"))
    var adminPath: String?

    /// The configuration file with the global options over it.
    func configuration(for purpose: AgentConfiguration.Purpose = .command) throws -> AgentConfiguration {
        var configuration: AgentConfiguration
        do {
            configuration = try AgentConfiguration.load(file: configurationPath, for: purpose)
        } catch {
            throw Failure("\(error)")
        }
        switch apiAddr {
        case .address(let address): configuration.api.bind = [address]
        case .unix(let path): configuration.api.socketPath = path
        case .secure, nil: break
        }
        if let dbPath { configuration.database.path = dbPath }
        if let adminPath { configuration.admin.socketPath = adminPath }
        return configuration
    }
}

extension APILocation {
    /// For arguments: an error says what is understood.
    fileprivate init(argument: String) throws {
        guard let location = APILocation(argument) else {
            throw ValidationError(
                "'\(argument)' is no address with a port, such as 127.0.0.1:8080 or [::1]:8080, nor https://host:port or unix:/path.")
        }
        self = location
    }
}
