import Glibc
import PatinaAgent
import PatinaCommandLine
import PatinaConsul
import PatinaServices

struct ConsulCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "consul", abstract: "Services of a Consul agent on this host.", subcommands: [ConsulSync.self, ConsulSchema.self])
}

struct ConsulSync: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "sync",
        abstract: "Copies services and checks of this host's Consul agent to every node, until it is stopped.",
        discussion: """
            Asks the Consul agent that consul.client of the configuration names, and writes the tables consul_services and consul_checks \
            through the agent on this host. While Consul does not answer, the rows stay as they are. docs/guides/service-discovery.md says more.
            """)

    @OptionGroup(title: "Global options") var global: GlobalOptions
    @OptionGroup(title: "Options of the token", isInUsage: false) var shown: ShownTokenOptions

    func run() async throws {
        let configuration = try global.configuration()
        // Supervisors start it on every host, and take the exit code 0 for "nothing to do here".
        if Dialect.current == .corrosion, !AgentConfiguration.mentionsConsul(file: global.configurationPath) {
            return CommandLog.main.write(.error, "missing `consul` block in corrosion config")
        }
        // Nothing is ever half done: a transaction is sent as a whole.
        for number in [SIGTERM, SIGINT] { signal(number) { _ in _exit(0) } }
        CommandLog.consul.write(.info, "Setting up corrosion for consul sync")
        let bridge: ConsulBridge
        do {
            bridge = try configuration.consulBridge(try global.client(shown)) {
                Dialect.current == .corrosion ? Self.log($0) : Self.say($0)
            }
        } catch let error as AgentError {
            throw Failure("\(error)")
        }
        CommandLog.consul.write(.info, "Starting consul pull interval")
        await bridge.run()
    }

    private static func say(_ event: ConsulEvent) {
        switch event {
        case .copied(let rows): Output.error("copied \(rows) rows")
        case .failed(let reason): Output.error("\(reason)\n(the rows stay as they are; it is tried again)")
        case .recovered: Output.error("Consul is copied again")
        case .leftOut(let text): Output.error("warning: \(text)")
        }
    }

    private static func log(_ event: ConsulEvent) {
        switch event {
        case .copied(let rows): CommandLog.consul.write(.info, "copied \(rows) rows")
        case .failed(let reason): CommandLog.consul.write(.error, "non-fatal update error, continuing. error: consul: \(reason)")
        case .recovered: CommandLog.consul.write(.info, "Consul is copied again")
        case .leftOut(let text): CommandLog.consul.write(.warning, text)
        }
    }
}

struct ConsulSchema: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "schema", abstract: "Prints the schema file that `patina consul sync` needs.")

    func run() throws {
        Output.bytes(Array(ServiceTables.schema.utf8))
        Output.flush()
    }
}
