import PatinaAgent
import PatinaClient
import PatinaCommandLine
import PatinaIO
import PatinaJSON
import PatinaProtocol
import PatinaServices

struct ServiceCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "service",
        abstract: "Services of this host, without any Consul: registers them, checks them, lists those of all hosts.",
        subcommands: [ServiceRegister.self, ServiceDeregister.self, ServiceList.self, ServiceReport.self])
}

struct ServiceRegister: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "register",
        abstract: "Registers a service of this host, or takes it in the place of the one with its id, checks included.",
        discussion: "The agent on this host keeps it, checks it, and tells all other hosts. docs/guides/service-discovery.md says more.")

    @OptionGroup(title: "Global options") var global: GlobalOptions

    @Argument(help: ArgumentHelp("The name by which it is found.", valueName: "name"))
    var names: [String] = []

    @Option(
        help: ArgumentHelp(
            "Definitions of services and checks as Consul has them, in JSON or HCL, in place of the other options; '-' for standard input.",
            valueName: "path"))
    var file: String?

    @Option(help: ArgumentHelp("Tells services of one host apart. (default: the name)", valueName: "text"))
    var id: String?

    @Option(help: ArgumentHelp("The port that it listens on.", valueName: "number"))
    var port: Int?

    @Option(help: ArgumentHelp("Where it listens, if that is not the host's address.", valueName: "address"))
    var address: String?

    @Option(name: .customLong("tag"), help: ArgumentHelp("A tag. May be repeated.", valueName: "text"))
    var tags: [String] = []

    @Option(name: .customLong("meta"), help: ArgumentHelp("Something else to say of it. May be repeated.", valueName: "key=value"))
    var meta: [String] = []

    @Option(help: ArgumentHelp("Healthy while this URL answers with 2xx.", valueName: "url"))
    var http: String?

    @Option(help: ArgumentHelp("Healthy while somebody accepts connections there.", valueName: "host:port"))
    var tcp: String?

    @Option(help: ArgumentHelp("Healthy while this command succeeds. It runs as the agent's user, by /bin/sh.", valueName: "command"))
    var script: String?

    @Option(help: ArgumentHelp("Healthy while `patina service report` is called within this time: 30s.", valueName: "time"))
    var ttl: String?

    @Option(help: ArgumentHelp("Between two checks: 10s.", valueName: "time"))
    var interval: String?

    @Option(help: ArgumentHelp("How long a check may take, if not 10s; commands have 30s.", valueName: "time"))
    var timeout: String?

    func run() async throws {
        let wanted = try file.map(Self.read) ?? (services: [definition()], checks: [])
        do throws(RegistryFault) {
            // All of them, before any of them counts.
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
                Output.error("warning: \(path): passed over as settings of Consul's agent: \(file.others.joined(separator: ", "))")
            }
            return (file.services, file.checks)
        } catch {
            throw Failure("\(path): \(error)")
        }
    }

    /// What is no time is named by its option: errors about definitions speak of keys that nobody has written here.
    private func checkTimes() throws {
        for (option, text) in [("--interval", interval), ("--timeout", timeout), ("--ttl", ttl)] {
            guard let text, GoDuration(text).map({ $0.value <= .zero }) ?? true else { continue }
            let example = text.isEmpty || !text.allSatisfy(\.isNumber) || Int(text) == 0 ? "10s" : "\(text)s"
            throw ValidationError("\(option) must be a time with its unit, such as \(example), not '\(text)'.")
        }
    }

    private func definition() throws -> JSONValue {
        guard let name = names.first, names.count == 1 else {
            throw ValidationError("Name one service, or give its definition with --file.")
        }
        try checkTimes()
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

struct ServiceDeregister: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "deregister", abstract: "Takes back what `patina service register` did.")

    @OptionGroup(title: "Global options") var global: GlobalOptions

    @Argument(help: ArgumentHelp("The service's id, which is its name unless it was given another one.", valueName: "id"))
    var id: String

    func run() async throws { try await global.order(.deregister(id: id)) }
}

struct ServiceReport: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "report", abstract: "Says how a service is that was registered with --ttl.")

    @OptionGroup(title: "Global options") var global: GlobalOptions

    @Argument(help: ArgumentHelp("The service's id, or that of a check.", valueName: "id"))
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
            // A check that has a name of its own.
            do { try await global.order(.report(check: id, status: health, output: output ?? "")) } catch { throw failure }
        }
    }
}

struct ServiceList: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "list", abstract: "Lists the services of all hosts, with how they are.",
        discussion: "One instance a line: name, health, host, address, port and tags.")

    @OptionGroup(title: "Global options") var global: GlobalOptions
    @OptionGroup(title: "Options of the token", isInUsage: false) var shown: ShownTokenOptions
    @OptionGroup var format: FormatOptions

    @Argument(help: ArgumentHelp("Only those of these names.", valueName: "name"))
    var names: [String] = []

    /// What the catalogue of an agent says, as far as SQL can.
    private static let query = """
        SELECT s.name,
            CASE WHEN m.state IS NULL AND n.node IS NULL OR m.state IN ('down', 'left') THEN 'critical' ELSE (
                SELECT CASE WHEN max(c.status = 'critical') THEN 'critical' WHEN max(c.status = 'warning') THEN 'warning' ELSE 'passing' END
                FROM consul_checks AS c WHERE c.node = s.node AND c.service_id IN (s.id, '')) END,
            s.node, coalesce(nullif(s.address, ''), nullif(n.address, ''), m.address, ''), s.port, s.tags
        FROM consul_services AS s LEFT JOIN consul_nodes AS n ON n.node = s.node
            LEFT JOIN (SELECT host, min(state) AS state, address FROM __patina_members GROUP BY host) AS m ON m.host = s.node
        WHERE ?1 = '[]' OR lower(s.name) IN (SELECT lower(value) FROM json_each(?1)) ORDER BY s.name, s.node, s.id
        """

    func run() throws {
        do {
            let wanted = JSONValue.array(names.map { .string($0) }).json()
            let rows = try global.client(shown).rows(of: Statement(Self.query, .positional([.text(wanted)])), timeout: nil)
            var printer = format.form.map { RowPrinter($0, columns: ["name", "health", "host", "address", "port", "tags"]) }
            defer { printer?.finish() }
            while let row = try rows.next() {
                let texts = row.map(Self.text)
                let address = Self.withoutPort(texts[3])
                let tags = (try? JSONValue(json: Array(texts[5].utf8))) ?? .array([])
                let words = (tags.array ?? []).compactMap(\.string).joined(separator: ",")
                if printer == nil { Output.record(texts[0], texts[1], texts[2], address, texts[4], words) }
                let cells = [texts[0], texts[1], texts[2], address].map(JSONValue.string)
                printer?.add(cells + [.integer(Int64(texts[4]) ?? 0), format.isChosen ? tags : .string(words)])
            }
        } catch let error as AgentClientError {
            throw Failure(error)
        }
        Output.flush()
    }

    private static func text(_ value: Value) -> String {
        switch value {
        case .text(let bytes): String(decoding: bytes, as: UTF8.self)
        case .integer(let number): "\(number)"
        case .null, .real, .blob: ""
        }
    }

    /// Members are known by where they gossip.
    private static func withoutPort(_ text: String) -> String { Address(text)?.host ?? text }
}

extension GlobalOptions {
    /// Has the agent on this host do something with its services.
    fileprivate func order(_ order: ServiceOrder) async throws {
        do {
            _ = try await AdminClient(path: adminSocket()).send(.service(order)) { level, message in Output.error("\(level): \(message)") }
        } catch {
            throw Failure("\(error)")
        }
    }
}
