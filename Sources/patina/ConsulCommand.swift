import Glibc
import PatinaAgent
import PatinaCommandLine
import PatinaConsul
import PatinaServices

/// The command group `patina consul`.
struct ConsulCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "consul", abstract: "Replicate the services of a local Consul agent.",
        subcommands: [ConsulSync.self, ConsulSchema.self])
}

/// The command `patina consul sync`.
struct ConsulSync: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "sync",
        abstract: "Replicate the services and health checks of the local Consul agent until stopped.",
        discussion: """
            The command polls the Consul agent that consul.client names, and writes the tables consul_services and consul_checks through \
            the local Patina agent. While Consul is unavailable, the rows stay, and the host gets a critical check after \
            consul.critical_after_secs. See docs/guides/service-discovery.md.
            """)

    @OptionGroup(title: "Global options") var global: GlobalOptions
    @OptionGroup(title: "Authentication options", isInUsage: false) var authentication: BearerTokenOptions

    func run() async throws {
        let configuration = try global.configuration()
        // Supervisors start this command on every host and treat exit code 0 as "not needed here".
        if Dialect.current == .corrosion, !AgentConfiguration.mentionsConsul(file: global.configurationPath) {
            return CommandLog.main.write(.error, "missing `consul` block in corrosion config")
        }
        // Exiting immediately is safe, because each transaction is sent in one request.
        for number in [SIGTERM, SIGINT] { signal(number) { _ in _exit(0) } }
        CommandLog.consul.write(.info, "Setting up corrosion for consul sync")
        let bridge: ConsulBridge
        do {
            bridge = try configuration.consulBridge(try global.client(authentication)) {
                Dialect.current == .corrosion ? Self.log($0) : Self.printEvent($0)
            }
        } catch let error as AgentError {
            throw Failure("\(error)")
        }
        CommandLog.consul.write(.info, "Starting consul pull interval")
        await bridge.run()
    }

    private static func printEvent(_ event: ConsulEvent) {
        switch event {
        case .copied(let rows): Output.error("copied \(rows) rows")
        case .failed(let reason): Output.error("\(reason)\n(the rows are unchanged; retrying)")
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

/// The command `patina consul schema`.
struct ConsulSchema: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "schema", abstract: "Print the schema that `patina consul sync` requires.")

    func run() throws {
        Output.bytes(Array(ServiceTables.schema.utf8))
        Output.flush()
    }
}
