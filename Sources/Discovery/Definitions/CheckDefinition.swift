import PatinaCore
import PatinaJSON

/// A health check in Consul's registration format: what to probe, how often, and how to interpret the results.
public struct CheckDefinition: Hashable, Sendable {
    public enum Probe: Hashable, Sendable {
        /// 2xx passes, 429 warns, everything else is critical.
        case http(url: String, method: String, fields: [MetaEntry], body: String)
        /// Passes if `host:port` accepts a connection.
        case tcp(String)
        /// Passes when the server answers a ping over HTTP/2: `host:port`.
        case ping(String)
        /// Passes if `host:port` reports the service, or the whole server, as serving in gRPC's health protocol.
        case grpc(String, service: String)
        /// Mirrors the health of a service, or of a host if no service is named. The host defaults to this one.
        case alias(host: String?, service: String)
        /// Exit code 0 passes, 1 warns, everything else is critical.
        case script([String])
        /// A TTL check: critical unless the application reports in time.
        case heartbeat(within: Duration)
    }

    /// Output is limited because it is replicated to every host.
    package static let outputBytes = 4_096

    public var id: String
    /// Empty for a check of the host.
    public var serviceID: String
    public var name: String
    public var probe: Probe
    public var interval: Duration
    /// The timeout of one probe.
    public var timeout: Duration
    /// The status before the first result.
    public var status: ServiceHealth
    /// How many consecutive failures make the check critical or a warning, and how many successes make it pass again.
    public var failuresBeforeCritical: Int
    public var failuresBeforeWarning: Int
    public var successesBeforePassing: Int
    public var followsRedirects: Bool
    /// How many bytes of output are kept. The end is kept, because that is where errors usually appear.
    public var outputLimit: Int
    /// Nil without TLS. For HTTP checks the URL's scheme decides whether it is used.
    package let tls: CheckTLS?
    /// The definition includes a command, even if another probe takes precedence.
    let hasCommand: Bool
    /// The definition as it was registered.
    private let source: JSONValue

    /// A definition that recreates this check.
    var document: JSONValue {
        guard case .object(let members) = source else { return source }
        let own: [JSONValue.Member] = [.init("CheckID", .string(id)), .init("Name", .string(name)), .init("ServiceID", .string(serviceID))]
        return .object(own + members.filter { member in !own.contains { $0.key == member.key } })
    }

    /// Parses a standalone check in Consul's format.
    ///
    /// - Throws: a validation error, with Consul's message where there is one.
    public init(_ value: JSONValue) throws(RegistryError) { try self.init(value, of: nil) }

    /// Parses a standalone check from the journal.
    init(stored value: JSONValue) throws(RegistryError) { try self.init(value, of: nil, isStored: true) }

    /// - Parameters:
    ///   - number: the check's position among several checks of one service; nil if it is the only one.
    ///   - service: nil for a standalone check.
    ///   - isStored: see `DefinitionKeys.read`.
    init(
        _ value: JSONValue, of service: (id: String, name: String)?, number: Int? = nil, isStored: Bool = false
    ) throws(RegistryError) {
        let value = try DefinitionKeys.check.read(value, isStored: isStored)
        func text(_ key: String) -> String { value[key]?.string ?? "" }
        func flag(_ key: String) -> Bool? { value[key].map { $0 == .boolean(true) } }
        func times(_ key: String) -> Int { Int(clamping: value[key]?.integer ?? 0) }
        func time(_ key: String) -> Duration? { value[key]?.string.flatMap { GoDuration($0)?.value } }
        source = value
        serviceID = service?.id ?? text("ServiceID")
        name = text("Name")
        if name.isEmpty {
            guard let service else { throw RegistryError("Missing check name") }
            name = "Service '\(service.name)' check"
        }
        id = text("CheckID")
        if id.isEmpty { id = text("ID") }
        if id.isEmpty { id = service.map { "service:\($0.id)" + (number.map { ":\($0)" } ?? "") } ?? name }
        let words = value["Args"]?.array?.compactMap(\.string) ?? []
        hasCommand = !words.isEmpty
        if !text("HTTP").isEmpty {
            var fields: [MetaEntry] = []
            if case .object(let header) = value["Header"] {
                fields = header.flatMap { member in (member.value.array ?? []).map { MetaEntry(member.key, $0.string ?? "") } }
            }
            let method = text("Method")
            probe = .http(url: text("HTTP"), method: method.isEmpty ? "GET" : method, fields: fields, body: text("Body"))
        } else if !text("TCP").isEmpty {
            probe = .tcp(text("TCP"))
        } else if !text("H2PING").isEmpty {
            probe = .ping(text("H2PING"))
        } else if !text("GRPC").isEmpty {
            let parts = text("GRPC").split(separator: "/", maxSplits: 1, omittingEmptySubsequences: false)
            probe = .grpc(String(parts[0]), service: parts.count > 1 ? String(parts[1]) : "")
        } else if !words.isEmpty {
            probe = .script(words)
        } else if !(text("AliasService") + text("AliasNode")).isEmpty {
            probe = .alias(host: text("AliasNode").isEmpty ? nil : text("AliasNode"), service: text("AliasService"))
        } else {
            guard let ttl = time("TTL"), ttl > .zero else {
                throw RegistryError("Invalid check: TTL must be > 0 for TTL checks")
            }
            probe = .heartbeat(within: ttl)
        }
        let isScript = if case .script = probe { true } else { false }
        let isAlias = if case .alias = probe { true } else { false }
        let isPing = if case .ping = probe { true } else { false }
        let isSecure = isPing ? flag("H2PingUseTLS") ?? true : !text("HTTP").isEmpty || flag("GRPCUseTLS") ?? false
        tls = isSecure ? CheckTLS(isVerified: flag("TLSSkipVerify") != true, serverName: text("TLSServerName")) : nil
        interval = time("Interval") ?? (isAlias ? .seconds(1) : .seconds(10))
        if case .heartbeat = probe {} else if interval <= .zero { throw RegistryError("Invalid check: Interval must be > 0") }
        // As in Consul, no check runs more than once a second.
        interval = max(interval, .seconds(1))
        // Client libraries send 0 for an unset timeout.
        let wanted = time("Timeout").flatMap { $0 > .zero ? $0 : nil } ?? (isScript ? .seconds(30) : .seconds(10))
        timeout = min(max(wanted, .milliseconds(10)), .seconds(3_600))
        let first = text("Status")
        guard let status = first.isEmpty ? .critical : ServiceHealth(rawValue: first), status != .maintenance else {
            throw RegistryError("Status for checks must 'passing', 'warning', 'critical'")
        }
        self.status = status
        failuresBeforeCritical = times("FailuresBeforeCritical")
        failuresBeforeWarning = times("FailuresBeforeWarning") > 0 ? times("FailuresBeforeWarning") : failuresBeforeCritical
        successesBeforePassing = times("SuccessBeforePassing")
        followsRedirects = flag("DisableRedirects") != true
        outputLimit = times("OutputMaxSize") > 0 ? min(times("OutputMaxSize"), Self.outputBytes) : Self.outputBytes
    }

    /// Validates the parsed definition rather than its text.
    package func validateKind(allowsCommands: Bool) throws(RegistryError) {
        if !allowsCommands, hasCommand {
            throw RegistryError(
                "Scripts are disabled on this agent from remote calls; to enable, configure 'enable_script_checks' to true", .failed)
        }
        let kinds = ["HTTP", "TCP", "H2PING", "GRPC", "Args", "TTL", source["AliasNode"]?.isUnset == false ? "AliasNode" : "AliasService"]
            .filter { source[$0]?.isUnset == false }
        guard kinds.count <= 1 else {
            throw RegistryError("Invalid check '\(id)': it has \(kinds.joined(separator: " and ")); register one check for each")
        }
    }
}

// MARK: - Presentation

extension CheckDefinition {
    /// The value that was registered for a key, if any.
    public func given(_ key: String) -> JSONValue? { source[key] }

    /// The agent has registered it for a container. No client can set this key.
    package var isOfContainer: Bool { source["Container"] != nil }

    /// What other hosts learn about the check. As in Consul, its target is not among that, because it may contain credentials.
    package var details: DetailFields {
        let type =
            switch probe {
            case .http: "http"
            case .tcp: "tcp"
            case .ping: "h2ping"
            case .grpc: "grpc"
            case .alias: "alias"
            case .script: "script"
            case .heartbeat: "ttl"
            }
        let given = ["Notes", "Interval", "Timeout"].map { JSONValue.Member($0, source[$0] ?? .null) }
        return DetailFields(.object([.init("Type", .string(type))] + given), of: .check)
    }

    /// The service is deregistered once the check has been critical for this long; nil for never.
    var deregisterAfter: Duration? {
        let duration = source["DeregisterCriticalServiceAfter"]?.string.flatMap { GoDuration($0)?.value } ?? .zero
        return duration > .zero ? duration : nil
    }
}

/// The TLS settings of a health check.
package struct CheckTLS: Hashable, Sendable {
    /// If false, any certificate is accepted.
    package var isVerified: Bool
    /// The name for SNI and certificate verification; empty for the target's host name.
    package var serverName: String

    package init(isVerified: Bool = true, serverName: String = "") { (self.isVerified, self.serverName) = (isVerified, serverName) }
}
