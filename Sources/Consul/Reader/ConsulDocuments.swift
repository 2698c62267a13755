import PatinaCore
import PatinaJSON
import PatinaServices

/// Renders services, checks and hosts as Consul's JSON. Fields that the tables do not store get Consul's defaults.
struct ConsulDocuments {
    let datacenter: String
    /// Reported as every object's create and modify index, which Patina does not track individually.
    let index: UInt64
    /// The local registrations, which the `/v1/agent` routes return with all their fields.
    var given: RegisteredDefinitions?

    private var indexes: [JSONValue.Member] { [.init("CreateIndex", .unsigned(index)), .init("ModifyIndex", .unsigned(index))] }
    private static let weights = JSONValue.members(("Passing", .integer(1)), ("Warning", .integer(1)))
    private static let proxy = JSONValue.members(("Mode", .string("")), ("MeshGateway", .members()), ("Expose", .members()))

    private static func strings(_ texts: [String]) -> JSONValue { .array(texts.map { .string($0) }) }
    private static func map(_ entries: [MetaEntry]) -> JSONValue { .object(entries.map { .init($0.key, .string($0.value)) }) }

    /// `null` if there are no entries.
    private static func optionalMap(_ entries: [MetaEntry]) -> JSONValue { entries.isEmpty ? .null : map(entries) }

    // MARK: Hosts

    private static func id(of node: ServiceNode) -> JSONValue { .string(node.member?.actor.description ?? "") }

    private static func taggedAddresses(of node: ServiceNode) -> JSONValue {
        guard node.member != nil, case .ip(let address) = ServiceAddress(node.address) else { return .null }
        let family = address.ipv4 == nil ? "ipv6" : "ipv4"
        return .object(["lan", "lan_\(family)", "wan", "wan_\(family)"].map { .init($0, .string(node.address)) })
    }

    func node(_ node: ServiceNode) -> JSONValue {
        .object(
            [
                .init("ID", Self.id(of: node)), .init("Node", .string(node.name)), .init("Address", .string(node.address)),
                .init("Datacenter", .string(datacenter)), .init("TaggedAddresses", Self.taggedAddresses(of: node)),
                .init("Meta", Self.optionalMap(node.meta)),
            ] + indexes)
    }

    // MARK: Services

    /// The format of the health and node routes.
    func service(_ service: ServiceInstance) -> JSONValue {
        var members: [JSONValue.Member] = [
            .init("ID", .string(service.id)), .init("Service", .string(service.name)), .init("Tags", Self.strings(service.tags)),
            .init("Address", .string(service.address)), .init("Meta", Self.optionalMap(service.meta)),
        ]
        if service.port != 0 { members.append(.init("Port", .integer(service.port))) }
        members += [
            .init("Weights", Self.weights), .init("EnableTagOverride", .boolean(false)), .init("Proxy", Self.proxy),
            .init("Connect", .members()),
        ]
        return .object(members + indexes)
    }

    /// The format of `/v1/catalog/service`.
    func catalogueEntry(_ instance: ServiceView.Instance) -> JSONValue {
        let (service, node) = (instance.service, instance.node)
        return .object(
            [
                .init("ID", Self.id(of: node)), .init("Node", .string(node.name)), .init("Address", .string(node.address)),
                .init("Datacenter", .string(datacenter)), .init("TaggedAddresses", Self.taggedAddresses(of: node)),
                .init("NodeMeta", Self.optionalMap(node.meta)), .init("ServiceKind", .string("")), .init("ServiceID", .string(service.id)),
                .init("ServiceName", .string(service.name)), .init("ServiceTags", Self.strings(service.tags)),
                .init("ServiceAddress", .string(service.address)), .init("ServiceWeights", Self.weights),
                .init("ServiceMeta", Self.map(service.meta)), .init("ServicePort", .integer(service.port)),
                .init("ServiceSocketPath", .string("")), .init("ServiceEnableTagOverride", .boolean(false)),
                .init("ServiceProxy", Self.proxy), .init("ServiceConnect", .members()),
            ] + indexes)
    }

    func healthEntry(_ instance: ServiceView.Instance) -> JSONValue {
        .members(
            ("Node", node(instance.node)), ("Service", service(instance.service)), ("Checks", .array(instance.checks.map { check($0) })))
    }

    /// The format of the `/v1/agent` routes.
    func agentService(_ service: ServiceInstance) -> JSONValue {
        let given = given?.service(service.id)
        var members: [JSONValue.Member] = [
            .init("ID", .string(service.id)), .init("Service", .string(service.name)), .init("Tags", Self.strings(service.tags)),
            .init("Meta", Self.map(service.meta)), .init("Port", .integer(service.port)), .init("Address", .string(service.address)),
        ]
        if let path = given?.given("SocketPath") { members.append(.init("SocketPath", path)) }
        let addresses = Self.taggedAddresses(of: service, given?.given("TaggedAddresses"))
        if !addresses.isEmpty { members.append(.init("TaggedAddresses", .object(addresses))) }
        members += [
            .init("Weights", Self.weights(given?.given("Weights"))),
            .init("EnableTagOverride", given?.given("EnableTagOverride") ?? .boolean(false)),
        ]
        if let proxy = given?.given("Proxy") { members.append(.init("Proxy", proxy)) }
        // Only the native flag is reported; a sidecar would be a separate service.
        if given?.given("Connect")?["Native"] == .boolean(true) { members.append(.init("Connect", .members(("Native", .boolean(true))))) }
        return .object(members + [.init("Datacenter", .string(datacenter))])
    }

    /// Like Consul, this adds the service's own address if it is an IP address.
    private static func taggedAddresses(of service: ServiceInstance, _ given: JSONValue?) -> [JSONValue.Member] {
        var members: [JSONValue.Member] = []
        if case .object(let own)? = given {
            members = own.map { member in
                let place = [("Address", JSONValue.string("")), ("Port", .integer(0))].map {
                    JSONValue.Member($0.0, member.value[$0.0] ?? $0.1)
                }
                return .init(member.key, .object(place))
            }
        }
        if case .ip(let address) = ServiceAddress(service.address) {
            let place = JSONValue.members(("Address", .string(service.address)), ("Port", .integer(service.port)))
            for name in ["lan", "wan"].map({ "\($0)_\(address.ipv4 == nil ? "ipv6" : "ipv4")" })
            where !members.contains(where: { $0.key == name }) {
                members.append(.init(name, place))
            }
        }
        return members.sorted { $0.key < $1.key }
    }

    private static func weights(_ given: JSONValue?) -> JSONValue {
        guard let given else { return weights }
        return .members(("Passing", given["Passing"] ?? .integer(0)), ("Warning", given["Warning"] ?? .integer(0)))
    }

    // MARK: Checks

    func check(_ check: HealthCheck) -> JSONValue {
        .object(
            [
                .init("Node", .string(check.node)), .init("CheckID", .string(check.id)), .init("Name", .string(check.name)),
                .init("Status", .string(check.status)), .init("Notes", .string("")), .init("Output", .string(check.output)),
                .init("ServiceID", .string(check.serviceID)), .init("ServiceName", .string(check.serviceName)),
                .init("ServiceTags", Self.strings(check.serviceTags)), .init("Type", .string("")), .init("Interval", .string("")),
                .init("Timeout", .string("")), .init("ExposedPort", .integer(0)), .init("Definition", .members()),
            ] + indexes)
    }

    /// The format of the `/v1/agent` routes.
    func ownCheck(_ check: HealthCheck) -> JSONValue {
        if check.health == .maintenance, case .object(var members) = self.check(check) {
            // The table stores the reason as the check's output, but this route reports it as notes.
            let texts = ["Type": "maintenance", "Notes": check.output, "Output": ""]
            for index in members.indices { if let text = texts[members[index].key] { members[index].value = .string(text) } }
            return .object(members)
        }
        let output = given?.output(of: check.id)
        guard let given = given?.check(check.id), case .object(var members) = self.check(check) else { return self.check(check) }
        let kinds = [
            ("HTTP", "http"), ("TCP", "tcp"), ("GRPC", "grpc"), ("H2PING", "h2ping"), ("AliasService", "alias"), ("AliasNode", "alias"),
            ("Args", "script"), ("TTL", "ttl"),
        ]
        let type = kinds.first { given.given($0.0).map { $0 != .string("") && $0 != .array([]) } ?? false }?.1
        for index in members.indices {
            switch members[index].key {
            case "Type": members[index].value = .string(type ?? "")
            case "Notes": members[index].value = given.given("Notes") ?? .string("")
            case "Output": if let output { members[index].value = .string(output) }
            case "Interval", "Timeout":
                members[index].value = given.given(members[index].key) ?? .string(check.serviceID.isEmpty ? "0s" : "")
            default: break
            }
        }
        return .object(members)
    }

    /// The format of `/v1/agent/health/service`.
    func agentCheck(_ check: HealthCheck) -> JSONValue {
        let times = ["Interval", "Timeout", "DeregisterCriticalServiceAfter"].map { JSONValue.Member($0, .string("0s")) }
        let texts = ["HTTP", "Method", "Body", "TLSServerName", "TCP", "GRPC"].map { JSONValue.Member($0, .string("")) }
        let flags = ["TLSSkipVerify", "GRPCUseTLS"].map { JSONValue.Member($0, .boolean(false)) }
        return .object(
            [
                .init("Node", .string(check.node)), .init("CheckID", .string(check.id)), .init("Name", .string(check.name)),
                .init("Status", .string(check.status)), .init("Notes", .string("")), .init("Output", .string(check.output)),
                .init("ServiceID", .string(check.serviceID)), .init("ServiceName", .string(check.serviceName)), .init("ServiceTags", .null),
                .init("Type", .string("")), .init("Definition", .object(times + texts + flags + [.init("Header", .null)])),
            ] + indexes)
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
    func agent(_ node: ServiceNode, services: Int, checks: Int) -> JSONValue {
        let version = "1.12.9"
        func texts(_ entries: (String, String)...) -> JSONValue { .object(entries.map { .init($0.0, .string($0.1)) }) }
        let configuration = JSONValue.members(
            ("Datacenter", .string(datacenter)), ("PrimaryDatacenter", .string(datacenter)), ("NodeName", .string(node.name)),
            ("NodeID", Self.id(of: node)), ("Revision", .string("")), ("Server", .boolean(true)), ("Version", .string(version)))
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
        return .members(
            ("Config", configuration), ("Coord", coordinate), ("Member", member(node)), ("Stats", statistics),
            ("Meta", Self.map(node.meta)))
    }
}
