import PatinaCore
import PatinaIO
import PatinaJSON
import PatinaWeb

/// How an agent finds out whether something works, in the form in which Consul's clients write it.
public struct CheckDefinition: Hashable, Sendable {
    public enum Probe: Hashable, Sendable {
        /// 2xx passes, 429 warns, everything else is critical.
        case http(url: String, method: String, fields: [MetaEntry], body: String)
        /// Passes when somebody accepts a connection: `host:port`.
        case tcp(String)
        /// Passes when the server answers a ping over HTTP/2: `host:port`.
        case ping(String)
        /// Passes when the server says so in gRPC's health protocol: `host:port`, and one of its services or none.
        case grpc(String, service: String)
        /// As well as a service is, or a host where no service is named. Without a host it is this one.
        case alias(host: String?, service: String)
        /// Exit code 0 passes, 1 warns, everything else is critical.
        case script([String])
        /// Critical unless somebody reports in time.
        case heartbeat(within: Duration)
    }

    /// What a check says goes to every host.
    static let outputBytes = 4_096

    public var id: String
    /// Empty for a check of the host.
    public var serviceID: String
    public var name: String
    public var probe: Probe
    /// Between two probes.
    public var interval: Duration
    /// Of one probe.
    public var timeout: Duration
    /// Until something is known.
    public var status: ServiceHealth
    /// Failures in a row that make it critical, those that make it a warning before that, and successes that make it pass again.
    public var failuresBeforeCritical: Int
    public var failuresBeforeWarning: Int
    public var successesBeforePassing: Int
    /// Answers that lead elsewhere are followed.
    public var followsRedirects: Bool
    /// Bytes of what it says that are kept: the last, where the reason of a failure stands.
    public var outputLimit: Int
    /// Nil where there is no TLS; a URL says for itself whether there is.
    let tls: CheckTLS?
    /// It has a command, whether that is what counts or not.
    let hasCommand: Bool
    /// As it was given.
    private let source: JSONValue

    /// What makes the same check again.
    var document: JSONValue {
        guard case .object(let members) = source else { return source }
        let own: [JSONValue.Member] = [.init("CheckID", .string(id)), .init("Name", .string(name)), .init("ServiceID", .string(serviceID))]
        return .object(own + members.filter { member in !own.contains { $0.key == member.key } })
    }

    /// One that is registered by itself, in the form in which Consul's clients write it.
    ///
    /// - Throws: what is wrong, in Consul's words where it has some.
    public init(_ value: JSONValue) throws(RegistryFault) { try self.init(value, of: nil) }

    /// One that was registered by itself before.
    init(stored value: JSONValue) throws(RegistryFault) { try self.init(value, of: nil, isStored: true) }

    /// - Parameters:
    ///   - number: of several checks of one service; nil for the only one.
    ///   - service: nil for a check that was registered by itself.
    ///   - isStored: see `DefinitionKeys.read`.
    init(
        _ value: JSONValue, of service: (id: String, name: String)?, number: Int? = nil, isStored: Bool = false
    ) throws(RegistryFault) {
        let value = try DefinitionKeys.check.read(value, isStored: isStored)
        func text(_ key: String) -> String { value[key]?.string ?? "" }
        func flag(_ key: String) -> Bool? { value[key].map { $0 == .boolean(true) } }
        func times(_ key: String) -> Int { Int(clamping: value[key]?.integer ?? 0) }
        func time(_ key: String) -> Duration? { value[key]?.string.flatMap { GoDuration($0)?.value } }
        source = value
        serviceID = service?.id ?? text("ServiceID")
        name = text("Name")
        if name.isEmpty {
            guard let service else { throw RegistryFault("Missing check name") }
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
            guard let patience = time("TTL"), patience > .zero else {
                throw RegistryFault("Invalid check: TTL must be > 0 for TTL checks")
            }
            probe = .heartbeat(within: patience)
        }
        let isScript = if case .script = probe { true } else { false }
        let isAlias = if case .alias = probe { true } else { false }
        let isPing = if case .ping = probe { true } else { false }
        let isSecure = isPing ? flag("H2PingUseTLS") ?? true : !text("HTTP").isEmpty || flag("GRPCUseTLS") ?? false
        tls = isSecure ? CheckTLS(isVerified: flag("TLSSkipVerify") != true, serverName: text("TLSServerName")) : nil
        interval = time("Interval") ?? (isAlias ? .seconds(1) : .seconds(10))
        if case .heartbeat = probe {} else if interval <= .zero { throw RegistryFault("Invalid check: Interval must be > 0") }
        // As Consul does: whatever is asked for, nothing is probed more often.
        interval = max(interval, .seconds(1))
        // Programs write 0 where nobody has set it.
        let wanted = time("Timeout").flatMap { $0 > .zero ? $0 : nil } ?? (isScript ? .seconds(30) : .seconds(10))
        timeout = min(max(wanted, .milliseconds(10)), .seconds(3_600))
        let first = text("Status")
        guard let status = first.isEmpty ? .critical : ServiceHealth(rawValue: first), status != .maintenance else {
            throw RegistryFault("Status for checks must 'passing', 'warning', 'critical'")
        }
        self.status = status
        failuresBeforeCritical = times("FailuresBeforeCritical")
        failuresBeforeWarning = times("FailuresBeforeWarning") > 0 ? times("FailuresBeforeWarning") : failuresBeforeCritical
        successesBeforePassing = times("SuccessBeforePassing")
        followsRedirects = flag("DisableRedirects") != true
        outputLimit = times("OutputMaxSize") > 0 ? min(times("OutputMaxSize"), Self.outputBytes) : Self.outputBytes
    }

    /// Judges it as it was understood, not as it was written: the one place where this is done before a check counts, whatever it came by.
    public func validate(for registrar: ServiceRegistry.Registrar) throws(RegistryFault) {
        if registrar == .caller, hasCommand {
            throw RegistryFault(
                "Scripts are disabled on this agent from remote calls; to enable, configure 'enable_script_checks' to true", .failed)
        }
        do throws(HTTPClientError) {
            switch probe {
            case .http(let url, let method, let fields, let body):
                let request = try ProbeRequest(url, method, fields, body)
                if registrar == .owner { _ = try request.place() }
            case .tcp(let place), .ping(let place), .grpc(let place, _):
                guard place.utf8.allSatisfy({ $0 > 0x20 && $0 != 0x7F }) else {
                    throw .unsendable(reason: "what is checked must be a host and a port, not \(place.debugDescription)")
                }
                // Programs are told what Consul tells them: all is well, and the check fails. Who types it is there to read more.
                if registrar == .owner { _ = try CheckPlace(place) }
            case .script, .heartbeat, .alias: break
            }
        } catch {
            throw RegistryFault("Invalid check '\(id)': \(error)")
        }
    }
}

// MARK: - For those who show it

extension CheckDefinition {
    /// What a key was given as; nil when it was not.
    public func given(_ key: String) -> JSONValue? { source[key] }

    /// After so long critical its service is deregistered; nil: never.
    var deregisterAfter: Duration? {
        let duration = source["DeregisterCriticalServiceAfter"]?.string.flatMap { GoDuration($0)?.value } ?? .zero
        return duration > .zero ? duration : nil
    }
}
