import PatinaAgent
import PatinaClient
import PatinaCommandLine
import PatinaIO
import PatinaJSON
import PatinaProtocol
import PatinaServices

/// The command group `patina service`.
struct ServiceCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "service",
        abstract: "Register and list services with health checks.",
        subcommands: [ServiceRegister.self, ServiceDeregister.self, ServiceList.self, ServiceReport.self])
}

/// The command `patina service register`.
struct ServiceRegister: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "register",
        abstract: "Register a service on this host, or replace the service with the same ID.",
        discussion: "The local agent stores the service, runs its health checks and replicates both to all hosts. See "
            + "docs/guides/service-discovery.md.")

    @OptionGroup(title: "Global options") var global: GlobalOptions

    @Argument(help: ArgumentHelp("The service name.", valueName: "name"))
    var names: [String] = []

    @Option(
        help: ArgumentHelp(
            "A file with Consul service and check definitions in JSON or HCL, instead of the other options; '-' for standard input.",
            valueName: "path"))
    var file: String?

    @Option(help: ArgumentHelp("An ID that is unique on this host. (default: the name)", valueName: "text"))
    var id: String?

    @Option(help: ArgumentHelp("The service's port.", valueName: "number"))
    var port: Int?

    @Option(help: ArgumentHelp("The service's address. (default: the host's address)", valueName: "address"))
    var address: String?

    @Option(name: .customLong("tag"), help: ArgumentHelp("A tag. May be repeated.", valueName: "text"))
    var tags: [String] = []

    @Option(name: .customLong("meta"), help: ArgumentHelp("A metadata entry. May be repeated.", valueName: "key=value"))
    var meta: [String] = []

    @Option(help: ArgumentHelp("Add a health check that passes if this URL returns 2xx.", valueName: "url"))
    var http: String?

    @Option(help: ArgumentHelp("Add a health check that passes if this address accepts TCP connections.", valueName: "host:port"))
    var tcp: String?

    @Option(
        help: ArgumentHelp(
            "Add a health check that passes if this command succeeds. It runs in /bin/sh as the agent's user.", valueName: "command"))
    var script: String?

    @Option(
        help: ArgumentHelp(
            "Add a health check that fails unless `patina service report` is run within this time, such as 30s.", valueName: "duration"))
    var ttl: String?

    @Option(help: ArgumentHelp("The time between health checks. (default: 10s)", valueName: "duration"))
    var interval: String?

    @Option(help: ArgumentHelp("The timeout of a health check. (default: 10s, or 30s for --script)", valueName: "duration"))
    var timeout: String?

    func run() async throws {
        let wanted = try file.map(Self.read) ?? (services: [definition()], checks: [])
        do throws(RegistryError) {
            // Validate every definition before registering any.
            for service in wanted.services { for check in try ServiceDefinition(service).checks { try check.validate(for: .owner) } }
            for check in wanted.checks { try CheckDefinition(check).validate(for: .owner) }
        } catch {
            throw Failure(file.map { "\($0): \(error)" } ?? "\(error)")
        }
        for service in wanted.services { try await global.order(.register(service)) }
        for check in wanted.checks { try await global.order(.registerCheck(check)) }
    }

    private static func read(_ path: String) throws -> (services: [JSONValue], checks: [JSONValue]) {
        do {
            let file = try ServiceFile(try Files.read(path == "-" ? "/dev/stdin" : path, limit: 1 << 20))
            if !file.others.isEmpty {
                Output.error("warning: \(path): ignored these Consul agent settings: \(file.others.joined(separator: ", "))")
            }
            for warning in file.warnings { Output.error("warning: \(path): \(warning)") }
            return (file.services, file.checks)
        } catch {
            throw Failure("\(path): \(error)")
        }
    }

    /// Converts a duration to Consul's syntax. An error names the option instead of a JSON key that the user never wrote.
    private func goDuration(_ text: String?, of option: String) throws -> String? {
        guard let text else { return nil }
        let converted = GoDuration(text) != nil ? text : DurationText.duration(text).map { "\($0.nanoseconds / 1_000_000)ms" }
        guard let converted, let parsed = GoDuration(converted), parsed.value > .zero else {
            throw ValidationError("\(option) must be a duration above zero, such as 10s, not '\(text)'.")
        }
        return converted
    }

    private func definition() throws -> JSONValue {
        guard let name = names.first, names.count == 1 else {
            throw ValidationError("Name one service, or give its definition with --file.")
        }
        let interval = try goDuration(interval, of: "--interval")
        let timeout = try goDuration(timeout, of: "--timeout")
        let ttl = try goDuration(ttl, of: "--ttl")
        func member(_ key: String, _ text: String?) -> [JSONValue.Member] { text.map { [.init(key, .string($0))] } ?? [] }
        var members: [JSONValue.Member] = [.init("Name", .string(name)), .init("Tags", .array(tags.map { .string($0) }))]
        members += member("ID", id) + member("Address", address)
        if let port { members.append(.init("Port", .integer(Int64(port)))) }
        members.append(
            .init(
                "Meta",
                .object(
                    try meta.map { text in
                        let parts = text.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
                        guard parts.count == 2 else { throw ValidationError("--meta must be key=value, not '\(text)'.") }
                        return .init(String(parts[0]), .string(String(parts[1])))
                    })))
        let timing = member("Interval", interval) + member("Timeout", timeout)
        var checks: [JSONValue] = []
        if http != nil { checks.append(.object(member("HTTP", http) + timing)) }
        if tcp != nil { checks.append(.object(member("TCP", tcp) + timing)) }
        if let script {
            checks.append(.object([.init("Args", .array(["/bin/sh", "-c", script].map { .string($0) }))] + timing))
        }
        if ttl != nil { checks.append(.object(member("TTL", ttl))) }
        if !checks.isEmpty { members.append(.init("Checks", .array(checks))) }
        return .object(members)
    }
}

/// The command `patina service deregister`.
struct ServiceDeregister: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "deregister", abstract: "Deregister a service from this host.")

    @OptionGroup(title: "Global options") var global: GlobalOptions

    @Argument(help: ArgumentHelp("The service ID, which is its name by default.", valueName: "id"))
    var id: String

    func run() async throws { try await global.order(.deregister(id: id)) }
}

/// The command `patina service report`.
struct ServiceReport: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "report", abstract: "Report the health of a service that was registered with --ttl.")

    @OptionGroup(title: "Global options") var global: GlobalOptions

    @Argument(help: ArgumentHelp("A service ID or a check ID.", valueName: "id"))
    var id: String

    @Argument(help: ArgumentHelp("passing, warning or critical.", valueName: "status"))
    var status: String

    @Option(help: ArgumentHelp("Why.", valueName: "text"))
    var output: String?

    func run() async throws {
        guard let health = ServiceHealth(rawValue: status), health != .maintenance else {
            throw ValidationError("The status must be passing, warning or critical, not '\(status)'.")
        }
        let check = id.hasPrefix("service:") ? id : "service:\(id)"
        do {
            try await global.order(.report(check: check, status: health, output: output ?? ""))
        } catch let failure where check != id {
            // The ID may be that of a check instead of a service.
            do { try await global.order(.report(check: id, status: health, output: output ?? "")) } catch { throw failure }
        }
    }
}

/// The command `patina service list`.
struct ServiceList: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "list", abstract: "List the services of all hosts with their health.",
        discussion: "Each line is one instance: name, health, host, address, port and tags. The health is passing or warning if DNS "
            + "returns the instance, unknown if DNS returns an error for its service, and otherwise critical.")

    @OptionGroup(title: "Global options") var global: GlobalOptions
    @OptionGroup(title: "Authentication options", isInUsage: false) var authentication: BearerTokenOptions
    @OptionGroup var format: FormatOptions

    @Argument(help: ArgumentHelp("List only services with these names.", valueName: "name"))
    var names: [String] = []

    private static let columns = ["name", "health", "host", "address", "port", "tags"]
    /// SQLite's error in a cluster that has never had a service.
    private static let withoutTables = "no such table: consul_services"

    /// `__patina_services` omits the instances of hosts that have left, and addresses that are invalid, so it only supplies the health.
    private static let query = """
        SELECT s.node, s.id, s.name, coalesce(nullif(s.address, ''), nullif(n.address, ''), m.address, ''), s.port, s.tags
        FROM consul_services AS s LEFT JOIN consul_nodes AS n ON n.node = s.node
            LEFT JOIN (SELECT host, min(state) AS state, address FROM __patina_members GROUP BY host) AS m ON m.host = s.node
        WHERE ?1 = '[]' OR lower(s.name) IN (SELECT lower(value) FROM json_each(?1)) ORDER BY s.name, s.node, s.id
        """
    private static let servedQuery = "SELECT node, id, status, name FROM __patina_services WHERE healthy"

    func run() throws {
        let agent = try global.syncedClient(authentication)
        do {
            var instances: [[String]] = []
            try agent.refusingUncertainAbsence(of: "such a service") {
                let wanted = JSONValue.array(names.map { .string($0) }).json()
                do { instances = try Self.rows(of: Statement(Self.query, .positional([.text(wanted)])), at: agent) } catch {
                    guard case .refused(_, _, Self.withoutTables)? = error as? AgentClientError else { throw error }
                }
                return !instances.isEmpty
            }
            let health = try Self.health(of: instances, at: agent)
            var printer = format.form.map { RowPrinter($0, columns: Self.columns) }
            for (texts, health) in zip(instances, health) {
                let address = Self.withoutPort(texts[3])
                let tags = (try? JSONValue(json: Array(texts[5].utf8))) ?? .array([])
                let words = (tags.array ?? []).compactMap(\.string).joined(separator: ",")
                if printer == nil { Output.record(texts[2], health, texts[0], address, texts[4], words) }
                let cells = [texts[2], health, texts[0], address].map(JSONValue.string)
                printer?.add(cells + [.integer(Int64(texts[4]) ?? 0), format.isChosen ? tags : .string(words)])
            }
            printer?.finish()
        } catch let error as AgentClientError {
            throw Failure(error)
        }
        Output.flush()
    }

    /// The health of each row of `query`, from the catalog that answers DNS.
    private static func health(of instances: [[String]], at agent: AgentClient) throws -> [String] {
        // An agent without DNS and the Consul API loads its catalog only on demand.
        guard !instances.isEmpty else { return [] }
        func served(_ name: String) throws -> [[String]] {
            try rows(of: Statement(servedQuery + " AND name = ?", .positional([.text(name)])), at: agent)
        }
        var (found, unknown) = ([[String]](), Set<String>())
        do { found = try rows(of: Statement(servedQuery), at: agent) } catch AgentClientError.refused(_, 503, _) {
            // One service whose hosts are in doubt fails that query, but must not hide the others. If the fault is with the agent itself,
            // a query for no service fails too.
            _ = try served("")
        }
        // Only a query for one service tells whether it has no healthy instance or its health is unknown.
        for name in Set(instances.map { $0[2] }).subtracting(found.map { $0[3] }) {
            do { found += try served(name) } catch AgentClientError.refused(_, 503, _) { unknown.insert(name) }
        }
        let statuses = Dictionary(found.map { ($0.prefix(2), $0[2]) }) { first, _ in first }
        return instances.map { statuses[$0.prefix(2)] ?? (unknown.contains($0[2]) ? "unknown" : "critical") }
    }

    private static func rows(of statement: Statement, at agent: AgentClient) throws -> [[String]] {
        let rows = try agent.rows(of: statement, timeout: nil)
        var all: [[String]] = []
        while let row = try rows.next() { all.append(row.map(text)) }
        return all
    }

    private static func text(_ value: Value) -> String {
        switch value {
        case .text(let bytes): String(decoding: bytes, as: UTF8.self)
        case .integer(let number): "\(number)"
        case .null, .real, .blob: ""
        }
    }

    /// A member's address includes its gossip port.
    private static func withoutPort(_ text: String) -> String { Address(text)?.host ?? text }
}

extension GlobalOptions {
    /// Sends a service command to the local agent.
    fileprivate func order(_ order: AdminServiceCommand) async throws {
        do {
            _ = try await AdminClient(path: adminSocket()).send(.service(order)) { level, message in Output.error("\(level): \(message)") }
        } catch {
            throw Failure("\(error)")
        }
    }
}
