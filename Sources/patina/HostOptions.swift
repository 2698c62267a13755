import PatinaAgent
import PatinaCommandLine
import PatinaIO
import PatinaJSON
import PatinaProtocol
import PatinaServices
import PatinaTrust

/// The options that `init cluster` and `init join` share.
struct HostOptions: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            "The user that runs the agent, created if missing. (default: the owner of the database folder, or patina; with --config, you)",
            valueName: "name"))
    var user: String?

    @Option(help: ArgumentHelp("The address to listen on, if the host is behind NAT.", valueName: "ip"))
    var listen: String?

    @Option(help: ArgumentHelp("A further DNS name or IP address for the certificate. Repeatable.", valueName: "name"))
    var name: [String] = []

    @Option(help: ArgumentHelp("This host's name in the cluster. (default: the system's host name)", valueName: "name"))
    var hostName: String?

    @Option(help: ArgumentHelp("This host's region.", valueName: "name"))
    var region: String?

    @Option(help: ArgumentHelp("Serve DNS at this address, such as 127.0.0.1:8600.", valueName: "address"))
    var dnsAddr: String?

    @Option(help: ArgumentHelp("Serve the Consul API at this address, such as 127.0.0.1:8500.", valueName: "address"))
    var consulAddr: String?

    @Option(
        help: ArgumentHelp("Serve the database patina to PostgreSQL clients at this address, such as 127.0.0.1:5432.", valueName: "address")
    )
    var pgAddr: String?

    @Option(help: ArgumentHelp("Serve Prometheus metrics at this address, such as 127.0.0.1:9090.", valueName: "address"))
    var metricsAddr: String?

    @Option(help: ArgumentHelp("Register the containers of the Docker or Podman engine at this socket.", valueName: "socket"))
    var containers: String?

    @Flag(help: "Serve the cluster page at /cluster of the HTTP API.")
    var clusterPage = false

    @Flag(help: "Make the HTTP API require a token. A joining host also does so if its signer does.")
    var requireToken = false

    @Flag(help: "Also print the result, or the error and its code, as JSON on standard output.")
    var json = false

    /// The most names that `--name` adds. A request to join has room for two more.
    private static let nameLimit = 14

    private var listeners: [(key: String, text: String?, port: UInt16)] {
        [
            ("api.dns.addr", dnsAddr, 8_600), ("api.consul.addr", consulAddr, 8_500),
            ("telemetry.prometheus.bind_addr", metricsAddr, 9_090), ("api.pg.bind_addr", pgAddr, 5_432),
        ]
    }

    func validate() throws {
        _ = try listen.map { try Self.listener($0, port: HostSetup.defaultPort) }
        for (_, text, port) in listeners { _ = try text.map { try Self.listener($0, port: port) } }
        try Self.check(names: name)
        if let containers, EngineSocket(containers) == nil { throw ValidationError("--containers must be \(EngineSocket.forms).") }
        for (option, text) in [("--host-name", hostName), ("--region", region)] {
            guard let text, !(1...MemberAttributes.textLimit).contains(text.utf8.count) else { continue }
            throw ValidationError("\(option) must have 1 to \(MemberAttributes.textLimit) bytes.")
        }
    }

    static func check(names: [String]) throws {
        guard names.count <= nameLimit else { throw ValidationError("--name can be given at most \(nameLimit) times.") }
        do { if !names.isEmpty { try Certificates.check(hosts: names) } } catch { throw ValidationError("--name \(error).") }
    }

    /// Parses an address or a host name with an optional port, or a port alone for the loopback address.
    private static func listener(_ text: String, port: UInt16) throws -> HostAndPort {
        guard let host = HostAndPort(UInt16(text) == nil ? text : "127.0.0.1:\(text)", defaultPort: port) else {
            throw ValidationError("'\(text)' is not an IP address, such as 10.0.0.1, 10.0.0.1:\(port) or 2001:db8::1.")
        }
        return host
    }

    func setup(_ global: GlobalOptions) throws -> HostSetup {
        let files: [(option: String, path: String?)] = [
            ("--config", global.configurationPath), ("--db-path", global.dbPath), ("--admin-path", global.adminPath),
        ]
        for (option, path) in files {
            guard let path, path.isEmpty || path.hasSuffix("/") || Files.isDirectory(path) else { continue }
            throw Failure("\(option) '\(path)' is a folder: name a file in it", code: 2)
        }
        let isChosen = global.namesConfiguration || Files.exists(global.configurationPath)
        var setup = HostSetup(configurationFile: isChosen ? global.configurationPath : HostSetup.systemConfiguration)
        (setup.user, setup.database, setup.adminSocket) = (user, global.dbPath, global.adminPath)
        if let listen {
            let address = try Self.listener(listen, port: HostSetup.defaultPort).addresses()[0]
            let hasPort = HostAndPort(listen, defaultPort: 0) != nil
            setup.listen = Address(high: address.high, low: address.low, port: hasPort ? address.port : 0)
        }
        switch global.apiAddr {
        case .address(let api): setup.api = api
        case .secure, .unix:
            throw Failure("--api-addr must be host:port here; set up HTTPS or a Unix socket in the configuration file", code: 2)
        case nil: break
        }
        for (key, text) in [("gossip.host_name", hostName), ("gossip.region", region), ("containers.socket", containers)] {
            if let text { setup.settings.append(ConfigurationEntry(key, text: text)) }
        }
        for (key, text, port) in listeners {
            guard let text else { continue }
            setup.settings.append(ConfigurationEntry(key, text: try Self.listener(text, port: port).addresses()[0].description))
        }
        if pgAddr != nil { setup.settings.append(ConfigurationEntry("api.pg.databases", texts: [ConfigurationEntry.defaultDatabase])) }
        if clusterPage { setup.settings.append(ConfigurationEntry(enabling: "api.cluster_page")) }
        if requireToken { setup.settings.append(ConfigurationEntry(enabling: "api.require_token")) }
        return setup
    }

    /// Prints the outcome for an agent that has not been started.
    func print(_ outcome: HostSetup.Outcome, _ setup: HostSetup) {
        for note in outcome.notes { Output.error(note) }
        Output.error("\nStart the agent with\n    \(outcome.start)")
        printDocument(outcome, setup, isStarted: false)
    }

    func printDocument(_ outcome: HostSetup.Outcome, _ setup: HostSetup, isStarted: Bool) {
        guard json else { return }
        let document = JSONValue.members(
            ("config", .string(setup.configurationFile)), ("changed", .boolean(!outcome.wasMember)), ("started", .boolean(isStarted)),
            ("start_command", .string(outcome.start)), ("notes", .array(outcome.notes.map { .string($0) })))
        Output.line(document.text)
    }

    /// With `--json`, prints an error as a document before it is reported as usual.
    func reportingErrors(_ body: () async throws -> Void) async throws {
        do { try await body() } catch {
            let code = (error as? SetupError)?.code.rawValue ?? "command_failed"
            if json { Output.line(JSONValue.members(("error", .string("\(error)")), ("code", .string(code))).text) }
            throw error
        }
    }
}

extension HostAndPort {
    /// Parses the address of a member.
    init(argument text: String) throws {
        guard let host = HostAndPort(text) else {
            throw ValidationError(
                "'\(text)' is not an IP address or a DNS name, such as 10.0.0.1, 10.0.0.1:4001, 2001:db8::1 or db1.internal.")
        }
        self = host
        guard let address = host.literal else { return }
        // Multicast and broadcast.
        var isOfMany = address.high >> 56 == 0xFF
        if let number = address.ipv4 { isOfMany = number >> 28 == 0xE || number == UInt32.max }
        guard address.isUnspecified || isOfMany else { return }
        throw ValidationError("Other hosts cannot connect to '\(text)': use a unicast address of the host, such as 10.0.0.1.")
    }
}
