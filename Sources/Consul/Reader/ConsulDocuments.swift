import PatinaCore
import PatinaJSON
import PatinaServices

/// Renders services, checks and hosts as Consul's JSON.
struct ConsulDocuments {
    let datacenter: String
    /// The local registrations, which the `/v1/agent` routes prefer to the tables.
    var given: RegisteredDefinitions?

    private static func indexes(_ indexes: RecordIndexes) -> [JSONValue.Member] {
        [.init("CreateIndex", .unsigned(indexes.created)), .init("ModifyIndex", .unsigned(indexes.modified))]
    }

    private static let proxy = JSONValue.members(("Mode", .string("")), ("MeshGateway", .members()), ("Expose", .members()))

    private static func strings(_ texts: [String]) -> JSONValue { .array(texts.map { .string($0) }) }
    private static func map(_ entries: [MetaEntry]) -> JSONValue { .object(entries.map { .init($0.key, .string($0.value)) }) }

    /// `null` if there are no entries.
    private static func optionalMap(_ entries: [MetaEntry]) -> JSONValue { entries.isEmpty ? .null : map(entries) }

    // MARK: Hosts

    private static func taggedAddresses(of node: ServiceNode) -> JSONValue {
        if let given = node.details?.fields["TaggedAddresses"] { return given }
        guard node.member != nil, case .ip(let address) = ServiceAddress(node.address) else { return .null }
        let family = address.ipv4 == nil ? "ipv6" : "ipv4"
        return .object(["lan", "lan_\(family)", "wan", "wan_\(family)"].map { .init($0, .string(node.address)) })
    }

    private func members(of node: ServiceNode, meta: String) -> [JSONValue.Member] {
        [
            .init("ID", .string(node.id)), .init("Node", .string(node.name)), .init("Address", .string(node.address)),
            .init("Datacenter", .string(datacenter)), .init("TaggedAddresses", Self.taggedAddresses(of: node)),
            .init(meta, Self.optionalMap(node.meta)),
        ]
    }

    func node(_ node: ServiceNode) -> JSONValue { .object(members(of: node, meta: "Meta") + Self.indexes(node.indexes)) }

    // MARK: Services

    /// The format of the health and node routes.
    func service(_ service: ServiceInstance, on node: ServiceNode) -> JSONValue {
        let fields = service.details?.fields ?? DetailFields()
        var members: [JSONValue.Member] = fields["Kind"].map { [.init("Kind", $0)] } ?? []
        members += [
            .init("ID", .string(service.id)), .init("Service", .string(service.name)), .init("Tags", Self.strings(service.tags)),
            .init("Address", .string(service.address)),
        ]
        if let addresses = Self.taggedAddresses(of: service, fields, hasAgent: node.member != nil) {
            members.append(.init("TaggedAddresses", addresses))
        }
        members.append(.init("Meta", Self.optionalMap(service.meta)))
        if service.port != 0 { members.append(.init("Port", .integer(service.port))) }
        if let path = fields["SocketPath"] { members.append(.init("SocketPath", path)) }
        members += [
            .init("Weights", Self.weights(fields)), .init("EnableTagOverride", fields["EnableTagOverride"] ?? .boolean(false)),
            .init("Proxy", fields["Proxy"] ?? Self.proxy), .init("Connect", fields["Connect"] ?? .members()),
        ]
        return .object(members + Self.indexes(service.indexes))
    }

    /// The format of `/v1/catalog/service`.
    func catalogueEntry(_ instance: ServiceView.Instance) -> JSONValue {
        let (service, fields) = (instance.service, instance.service.details?.fields ?? DetailFields())
        var members = members(of: instance.node, meta: "NodeMeta")
        members += [
            .init("ServiceKind", fields["Kind"] ?? .string("")), .init("ServiceID", .string(service.id)),
            .init("ServiceName", .string(service.name)), .init("ServiceTags", Self.strings(service.tags)),
            .init("ServiceAddress", .string(service.address)),
        ]
        if let addresses = Self.taggedAddresses(of: service, fields, hasAgent: instance.node.member != nil) {
            members.append(.init("ServiceTaggedAddresses", addresses))
        }
        members += [
            .init("ServiceWeights", Self.weights(fields)), .init("ServiceMeta", Self.map(service.meta)),
            .init("ServicePort", .integer(service.port)), .init("ServiceSocketPath", fields["SocketPath"] ?? .string("")),
            .init("ServiceEnableTagOverride", fields["EnableTagOverride"] ?? .boolean(false)),
            .init("ServiceProxy", fields["Proxy"] ?? Self.proxy), .init("ServiceConnect", fields["Connect"] ?? .members()),
        ]
        return .object(members + Self.indexes(service.indexes))
    }

    func healthEntry(_ instance: ServiceView.Instance) -> JSONValue {
        .members(
            ("Node", node(instance.node)), ("Service", service(instance.service, on: instance.node)),
            ("Checks", .array(instance.checks.map { check($0) })))
    }

    /// The format of the `/v1/agent` routes.
    func agentService(_ service: ServiceInstance) -> JSONValue {
        let fields = given?.service(service.id)?.details ?? service.details?.fields ?? DetailFields()
        func ifSet(_ keys: String...) -> [JSONValue.Member] { keys.compactMap { key in fields[key].map { .init(key, $0) } } }
        var members = ifSet("Kind")
        members += [
            .init("ID", .string(service.id)), .init("Service", .string(service.name)), .init("Tags", Self.strings(service.tags)),
            .init("Meta", Self.map(service.meta)), .init("Port", .integer(service.port)), .init("Address", .string(service.address)),
        ]
        members += ifSet("SocketPath")
        if let addresses = Self.taggedAddresses(of: service, fields, hasAgent: true) { members.append(.init("TaggedAddresses", addresses)) }
        members += [.init("Weights", Self.weights(fields)), .init("EnableTagOverride", fields["EnableTagOverride"] ?? .boolean(false))]
        return .object(members + ifSet("Proxy", "Connect") + [.init("Datacenter", .string(datacenter))])
    }

    private static let defaultWeights = ServiceWeights().document
    private static func weights(_ fields: DetailFields) -> JSONValue { fields["Weights"] ?? defaultWeights }

    private static func taggedAddresses(of service: ServiceInstance, _ fields: DetailFields, hasAgent: Bool) -> JSONValue? {
        let implied = hasAgent ? impliedAddresses(service.address, port: service.port) : []
        guard !implied.isEmpty else { return fields["TaggedAddresses"] }
        guard case .object(let own)? = fields["TaggedAddresses"] else { return .object(implied) }
        return .object((own + implied.filter { new in !own.contains { $0.key == new.key } }).sorted { $0.key < $1.key })
    }

    /// The tagged addresses that a Consul agent adds to a service whose address is an IP address.
    static func impliedAddresses(_ text: String, port: Int64) -> [JSONValue.Member] {
        guard case .ip(let address) = ServiceAddress(text) else { return [] }
        let place = JSONValue.members(("Address", .string(text)), ("Port", .integer(port)))
        return (address.ipv4 == nil ? ["lan_ipv6", "wan_ipv6"] : ["lan_ipv4", "wan_ipv4"]).map { .init($0, place) }
    }

    // MARK: Checks

    private static func fields(of check: HealthCheck) -> DetailFields { check.details?.fields ?? DetailFields() }

    func check(_ check: HealthCheck) -> JSONValue {
        .object(members(of: check, Self.fields(of: check), unsetTime: "") + Self.indexes(check.indexes))
    }

    private func members(of check: HealthCheck, _ fields: DetailFields, unsetTime: String) -> [JSONValue.Member] {
        [
            .init("Node", .string(check.node)), .init("CheckID", .string(check.id)), .init("Name", .string(check.name)),
            .init("Status", .string(check.status)), .init("Notes", fields["Notes"] ?? .string("")), .init("Output", .string(check.output)),
            .init("ServiceID", .string(check.serviceID)), .init("ServiceName", .string(check.serviceName)),
            .init("ServiceTags", Self.strings(check.serviceTags)), .init("Type", fields["Type"] ?? .string("")),
            .init("Interval", fields["Interval"] ?? .string(unsetTime)), .init("Timeout", fields["Timeout"] ?? .string(unsetTime)),
            .init("ExposedPort", fields["ExposedPort"] ?? .integer(0)), .init("Definition", fields["Definition"] ?? .members()),
        ]
    }

    /// Consul's `/v1/agent` routes have no indexes.
    private static let noIndexes: [JSONValue.Member] = [.init("CreateIndex", .unsigned(0)), .init("ModifyIndex", .unsigned(0))]

    /// The format of the `/v1/agent` routes.
    func ownCheck(_ check: HealthCheck) -> JSONValue {
        let definition = given?.check(check.id)
        let fields = definition?.details ?? Self.fields(of: check)
        var check = check
        check.output = check.health == .maintenance ? "" : given?.output(of: check.id) ?? check.output
        return .object(members(of: check, fields, unsetTime: definition?.serviceID == "" ? "0s" : "") + Self.noIndexes)
    }

    /// The format of `/v1/agent/health/service`.
    func agentCheck(_ check: HealthCheck) -> JSONValue {
        let fields = given?.check(check.id)?.details ?? Self.fields(of: check)
        let times = ["Interval", "Timeout", "DeregisterCriticalServiceAfter"].map { JSONValue.Member($0, .string("0s")) }
        let texts = ["HTTP", "Method", "Body", "TLSServerName", "TCP", "GRPC"].map { JSONValue.Member($0, .string("")) }
        let flags = ["TLSSkipVerify", "GRPCUseTLS"].map { JSONValue.Member($0, .boolean(false)) }
        let members: [JSONValue.Member] = [
            .init("Node", .string(check.node)), .init("CheckID", .string(check.id)), .init("Name", .string(check.name)),
            .init("Status", .string(check.status)), .init("Notes", fields["Notes"] ?? .string("")), .init("Output", .string(check.output)),
            .init("ServiceID", .string(check.serviceID)), .init("ServiceName", .string(check.serviceName)), .init("ServiceTags", .null),
            .init("Type", fields["Type"] ?? .string("")), .init("Definition", .object(times + texts + flags + [.init("Header", .null)])),
        ]
        return .object(members + Self.noIndexes)
    }

    // MARK: The agent

    func member(_ node: ServiceNode) -> JSONValue {
        guard let member = node.member else { return .null }
        let port = "\(member.address.port)"
        let tags = [
            ("acls", "0"), ("build", "1.12.9:"), ("dc", datacenter), ("ft_fs", "1"), ("ft_si", "1"), ("id", member.actor.description),
            ("port", port), ("raft_vsn", "3"), ("role", "consul"), ("segment", ""), ("vsn", "2"), ("vsn_max", "3"), ("vsn_min", "2"),
            ("wan_join_port", port),
        ]
        let versions = [
            ("ProtocolMin", 1), ("ProtocolMax", 5), ("ProtocolCur", 2), ("DelegateMin", 2), ("DelegateMax", 5), ("DelegateCur", 4),
        ]
        return .object(
            [
                .init("Name", .string(node.name)), .init("Addr", .string(node.address)),
                .init("Port", .integer(Int64(member.address.port))),
                .init("Tags", .object(tags.map { .init($0.0, .string($0.1)) })),
                // Alive, left or failed.
                .init("Status", .integer(member.isPresent ? 1 : member.hasLeft ? 3 : 4)),
            ] + versions.map { .init($0.0, .integer(Int64($0.1))) })
    }

    /// Statistics of Raft and Serf, which Patina does not have. Clients that display them expect the keys to exist.
    private static func zeros(_ names: String) -> JSONValue {
        .object(names.split(separator: " ").map { .init(String($0), .string("0")) })
    }

    private static let raftNumbers = """
        applied_index commit_index fsm_pending last_contact last_log_index last_log_term last_snapshot_index last_snapshot_term \
        latest_configuration latest_configuration_index num_peers protocol_version protocol_version_max protocol_version_min \
        snapshot_version_max snapshot_version_min state term
        """
    private static let serfNumbers = """
        coordinate_resets encrypted event_queue event_time failed health_score intent_queue left member_time members query_queue query_time
        """

    /// `/v1/agent/self`. The version is that of the Consul API that Patina implements.
    func agent(_ node: ServiceNode, services: Int, checks: Int, dns: [Address]) -> JSONValue {
        let version = "1.12.9"
        func texts(_ entries: (String, String)...) -> JSONValue { .object(entries.map { .init($0.0, .string($0.1)) }) }
        let configuration = JSONValue.members(
            ("Datacenter", .string(datacenter)), ("PrimaryDatacenter", .string(datacenter)), ("NodeName", .string(node.name)),
            ("NodeID", .string(node.id)), ("Revision", .string("")), ("Server", .boolean(true)), ("Version", .string(version)))
        // A placeholder, because Patina has no network coordinates.
        let coordinate = JSONValue.members(
            ("Vec", .array(Array(repeating: .integer(0), count: 8))), ("Error", .real(1.5)), ("Adjustment", .integer(0)),
            ("Height", .real(1e-05)))
        let statistics = JSONValue.members(
            ("agent", texts(("check_monitors", "0"), ("check_ttls", "0"), ("checks", "\(checks)"), ("services", "\(services)"))),
            ("build", texts(("prerelease", ""), ("revision", ""), ("version", version), ("version_metadata", ""))),
            (
                "consul",
                texts(
                    ("acl", "disabled"), ("bootstrap", "false"), ("known_datacenters", "1"), ("leader", "true"),
                    ("leader_addr", node.member.map { "\($0.address)" } ?? ""), ("server", "true"))
            ), ("raft", Self.zeros(Self.raftNumbers)),
            ("runtime", texts(("arch", ""), ("cpu_count", "0"), ("goroutines", "0"), ("max_procs", "0"), ("os", "linux"), ("version", ""))),
            ("serf_lan", Self.zeros(Self.serfNumbers)), ("serf_wan", Self.zeros(Self.serfNumbers)))
        // Nomad reads these settings when it fingerprints the agent. A port of -1 means disabled.
        let settings = JSONValue.members(
            ("ConnectEnabled", .boolean(false)), ("DNSAddrs", Self.strings(dns.flatMap { ["tcp://\($0)", "udp://\($0)"] })),
            ("DNSPort", .integer(dns.first.map { Int64($0.port) } ?? -1)), ("Datacenter", .string(datacenter)), ("GRPCAddrs", .array([])),
            ("GRPCPort", .integer(-1)), ("NodeName", .string(node.name)))
        return .members(
            ("Config", configuration), ("DebugConfig", settings), ("Coord", coordinate), ("Member", member(node)), ("Stats", statistics),
            ("Meta", Self.map(node.meta)))
    }
}
