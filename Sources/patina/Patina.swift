import Glibc
import PatinaAgent
import PatinaCommandLine
import PatinaProtocol
import PatinaTrust

/// The root of the command tree. Each command only parses its arguments, calls a library module and prints the result.
struct Patina: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "patina",
        abstract: "A replicated SQLite database for service discovery, with a deterministic simulator.",
        discussion: """
            Each host runs an agent with a full replica. Applications read and write it locally, over HTTP or PostgreSQL's protocol. \
            Changes spread by gossip and merge as CRDTs, so all replicas converge. The same protocol code runs in the simulator.

            Global options may come before or after the command, and override the configuration file. Durations take units, as in \
            500ms, 30s, 5m, 12h or 7d.

            This is Patina \(Version.current). The packages install the manual (index.html) and the example scenarios in \
            \(InstalledManual.folder). Paths such as docs/reference/command-line.md refer to that folder.

            Exit codes: 0 success; 1 the command or a simulation check failed; 2 invalid arguments or scenario.
            """,
        version: Version.current,
        sections: [
            CommandSection("Getting started", subcommands: [Dev.self, InitCommand.self, AgentCommand.self, StatusCommand.self]),
            CommandSection("Data", subcommands: [Query.self, Execute.self, SchemaCommandGroup.self]),
            CommandSection("Service discovery", subcommands: [ServiceCommand.self, KeyValueCommand.self, TemplateCommand.self]),
            CommandSection("Simulation and testing", subcommands: [Sim.self, Live.self, Compare.self]),
            CommandSection(
                "Operations",
                subcommands: [
                    Cluster.self, JoinTokenCommand.self, TokenCommand.self, ClusterCACommand.self, ConfigCommand.self, Reload.self,
                    BackupCommand.self, RestoreCommand.self, DebugCommand.self,
                ]),
            CommandSection(
                "Less common", isBrief: true,
                subcommands: [
                    ConsulCommand.self, FeedCommand.self, ImportCommand.self, LeaveCommand.self, TableCommand.self, TLS.self,
                    VersionCommand.self,
                ]),
            // These were released at the top level. New diagnostics go only into `debug`.
            CommandSection(
                "Also in debug", isBrief: true,
                subcommands: [
                    ActorCommand.self, Db.self, LogCommand.self, PlumtreeCommand.self, QuarantineCommand.self, ReloadDictionaries.self,
                    SubsCommand.self, SyncCommand.self,
                ]),
        ])

    @OptionGroup(title: "Global options") var global: GlobalOptions
}

/// The options that every command accepts, before or after its name.
struct GlobalOptions: ParsableArguments {
    @Option(name: [.short, .customLong("config")], help: ArgumentHelp("The configuration file.", valueName: "path"))
    var configurationPath = HostSetup.defaultConfiguration

    /// Whether `--config` was given.
    var namesConfiguration: Bool { _configurationPath.isGiven }
    /// Whether the configuration file is known not to exist. A file in a folder that this user cannot read may exist.
    var lacksConfiguration: Bool { access(configurationPath, F_OK) != 0 && errno == ENOENT }

    @Option(
        help: ArgumentHelp(
            "The address of the agent's HTTP API: host:port, https://host:port or unix:/path.", valueName: "address"),
        transform: { try APILocation(argument: $0) })
    var apiAddr: APILocation?

    @Option(help: ArgumentHelp("The database file. Overrides db.path.", valueName: "path"))
    var dbPath: String?

    @Option(help: ArgumentHelp("The agent's admin socket. Overrides admin.uds_path.", valueName: "path"))
    var adminPath: String?

    /// Loads the configuration file and applies the global options to it.
    func configuration(for purpose: AgentConfiguration.Purpose = .command) throws -> AgentConfiguration {
        var configuration: AgentConfiguration
        do {
            configuration = try AgentConfiguration.load(file: configurationPath, for: purpose)
        } catch {
            guard !namesConfiguration, lacksConfiguration, Dialect.current == .patina else { throw Failure("\(error)") }
            throw Failure("\(error). Pass a configuration with --config, or for query and exec the agent's address with --api-addr")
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
    /// Parses a command-line argument. The error lists the accepted forms.
    fileprivate init(argument: String) throws {
        let plain = argument.hasPrefix("http://") ? String(argument.dropFirst("http://".count)) : argument
        // Port 0 as the default makes the port mandatory. Corrosion accepts no host names.
        if Dialect.current == .patina, let host = HostAndPort(plain, defaultPort: 0), host.literal == nil {
            do throws(SetupError) { self = .address(try host.addresses()[0]) } catch { throw ValidationError("\(error).") }
            return
        }
        guard let location = APILocation(argument) else {
            throw ValidationError(
                "'\(argument)' is not an address with a port (such as 127.0.0.1:8080 or [::1]:8080), https://host:port or unix:/path.")
        }
        self = location
    }
}
