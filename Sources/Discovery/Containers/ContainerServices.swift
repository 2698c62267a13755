import PatinaCore
import PatinaJSON

/// Derives the service definitions of a running container from its labels and ports.
struct ContainerServices {
    private typealias Endpoint = ContainerNetwork.Endpoint

    static let serviceLimit = 64
    private static let idBytes = 512
    private static let probes = ["check_http", "check_https", "check_tcp", "check_grpc", "check_ttl"]
    /// The options of a probe, with their keys in a check definition.
    private static let probeOptions = [
        ("check_interval", "Interval"), ("check_timeout", "Timeout"), ("check_initial_status", "Status"), ("check_http_method", "Method"),
        ("check_https_method", "Method"), ("check_grpc_use_tls", "GRPCUseTLS"), ("check_tls_skip_verify", "TLSSkipVerify"),
    ]
    private static let deregisterKey = "check_deregister_after"

    let id: String
    let container: Container
    let host: String
    let settings: ContainerSettings

    private var labels: ServiceLabels { container.labels }

    /// The first check of each service mirrors the container's state. The problem says why Traefik cannot route to them.
    func definitions() throws(ContainerError) -> (services: [ServiceDefinition], problem: ContainerError?) {
        guard labels.asksForRegistration(settings) else { return ([], nil) }
        if let fault = labels.fault { throw fault }
        func isUsable(_ port: ContainerPort) -> Bool { labels.byPort[port.number]?["ignore"] == nil }
        let routedPorts = labels.traefik.compactMap(ServiceLabels.traefikPort)
        let named = labels.namedPorts.filter { port in !container.exposedPorts.contains { $0.number == port } }
        let all = container.network.endpoints(
            declared: container.exposedPorts + routedPorts + named.map { ContainerPort(number: $0) }, settings)
        // Only Traefik's own choice gets its tags. Falling back to another port could make an administrative one public.
        let routed = (routedPorts.isEmpty ? container.exposedPorts + all.map(\.inner) : routedPorts).filter(isUsable).min()
        let routing = all.first { $0.inner == routed }.flatMap { traefikTags(at: $0, among: all) }
        let wantsAll = settings.registersAll || labels.isEnabled == true || labels.common["name"] != nil
        let chosen = all.filter { endpoint in
            let isRouted = labels.enablesTraefik && routing != nil && endpoint.inner == routed
            return isUsable(endpoint.inner) && (wantsAll || isRouted || labels.byPort[endpoint.inner.number]?["name"] != nil)
        }
        guard chosen.count <= Self.serviceLimit else {
            throw ContainerError("it has more than \(Self.serviceLimit) ports: name only those to register, as in SERVICE_80_NAME")
        }
        // Traefik exposes services without tags by default.
        let unrouted = labels.traefik.isEmpty ? [] : ["traefik.enable=false"]
        var services: [ServiceDefinition] = []
        for endpoint in chosen {
            let tags = endpoint.inner == routed ? routing ?? unrouted : unrouted
            services.append(try definition(at: endpoint, adding: tags, isOneOfMany: wantsAll && all.count > 1, beside: services))
        }
        if labels.enablesTraefik, routing == nil {
            return (
                services, ContainerError("Traefik cannot reach it: name its port in a loadbalancer.server.port label, and publish that")
            )
        }
        guard services.isEmpty, labels.isExplicit, all.map(\.inner).allSatisfy(isUsable) else { return (services, nil) }
        let version = settings.hostAddress.ipv4 == nil ? "IPv6 (with Podman, on a network that has IPv6)" : "IPv4"
        throw ContainerError(
            "other hosts cannot reach its port: publish it for \(version), but not on loopback or the bridge. On the host's network, "
                + "name it as in SERVICE_80_NAME")
    }

    private var defaultName: String {
        // Traefik balances over all instances of a name, so two applications must not get that of their common image.
        let image = container.image.prefix { $0 != "@" }.split(separator: "/").last?.prefix { $0 != ":" } ?? ""
        let name = labels.composeName ?? (labels.traefik.isEmpty && !image.isEmpty && image != "sha256" ? String(image) : container.name)
        return name.replacing(".", with: "-")
    }

    private func definition(
        at endpoint: Endpoint, adding traefikTags: [String], isOneOfMany: Bool, beside others: [ServiceDefinition]
    ) throws(ContainerError) -> ServiceDefinition {
        let (port, values) = (endpoint.inner.number, labels.values(for: endpoint.inner.number))
        let name = labels.byPort[port]?["name"] ?? (values["name"] ?? defaultName) + (isOneOfMany ? "-\(port)" : "")
        guard Container.isIdentifier(name) else {
            throw ContainerError("'\(name.prefix(100))' is not a service name: use letters, digits and hyphens, or set patina.enable=false")
        }
        if let given = values["id"], given.utf8.count > Self.idBytes || !given.utf8.allSatisfy({ 0x21...0x7E ~= $0 }) {
            throw ContainerError("SERVICE_ID must have at most \(Self.idBytes) printable ASCII characters, without spaces")
        }
        let suffix = ":\(port)" + (endpoint.inner.isUDP ? ":udp" : "")
        var service = values["id"] ?? "\(host):\(container.name)\(suffix)"
        while others.contains(where: { $0.id == service }) { service += suffix }
        let tags = ServiceLabels.tags(values["tags"] ?? "") + (endpoint.inner.isUDP ? ["udp"] : []) + traefikTags
        var meta: [JSONValue.Member] = []
        for key in values.keys.sorted() where !ServiceLabels.serviceKeys.contains(key) && !key.hasPrefix("check_") {
            let entry = MetaEntry(key, values[key] ?? "")
            if let fault = entry.fault { throw ContainerError("\(Self.label(key)) is not valid metadata: \(fault)") }
            meta.append(.init(key, .string(entry.value)))
        }
        let state = JSONValue.members(
            ("CheckID", .string(ServiceRegistry.containerCheck(of: service))), ("Name", .string("Container state")),
            ("TTL", .string("\(settings.criticalAfter.components.seconds)s")))
        let document = JSONValue.members(
            ("ID", .string(service)), ("Name", .string(name)), ("Address", .string(endpoint.address?.host ?? "")),
            ("Port", .integer(Int64(endpoint.port))), ("Tags", .array(tags.map { .string($0) })), ("Meta", .object(meta)),
            ("Checks", .array([state, try check(values, of: service, at: endpoint)])))
        var fields = [("ID", id), ("StartedAt", container.startedAt), ("DeregisterAfter", values[Self.deregisterKey] ?? "")]
        if let namespace = container.sharedNamespace { fields.append(("Namespace", namespace)) }
        let origin = JSONValue.object(fields.map { .init($0, .string($1)) })
        do throws(RegistryError) { return try ServiceDefinition(document).owned(by: origin) } catch { throw ContainerError("\(error)") }
    }

    /// The check that the labels ask for, or null. Its target is always the service itself, because an image can set labels.
    private func check(_ values: [String: String], of service: String, at endpoint: Endpoint) throws(ContainerError) -> JSONValue {
        let supported = Self.probes + Self.probeOptions.map(\.0) + [Self.deregisterKey]
        if let key = values.keys.sorted().first(where: { $0.hasPrefix("check_") && !supported.contains($0) }) {
            throw ContainerError("\(Self.label(key)) is not supported: use the container's own health check, or SERVICE_CHECK_HTTP")
        }
        for key in ["check_interval", "check_timeout", "check_ttl", Self.deregisterKey] where GoDuration(values[key] ?? "0") == nil {
            throw ContainerError("\(Self.label(key)) must be a duration with a unit, such as 10s")
        }
        // The TCP port with the number of a UDP port may be another program's.
        let kinds = Self.probes.filter { values[$0] != nil && values[$0] != "false" && (!endpoint.inner.isUDP || $0 == "check_ttl") }
        guard let kind = kinds.first(where: { labels.byPort[endpoint.inner.number]?[$0] != nil }) ?? kinds.first, let value = values[kind]
        else { return .null }
        let address = endpoint.address ?? settings.hostAddress
        let target = Address(high: address.high, low: address.low, port: endpoint.port).description
        var fields = [("CheckID", "service:\(service)")]
        switch kind {
        case "check_tcp": fields.append(("TCP", target))
        case "check_grpc": fields.append(("GRPC", target))
        case "check_ttl":
            guard let ttl = GoDuration(value), ttl.value >= .seconds(1) else {
                throw ContainerError("SERVICE_CHECK_TTL must be at least 1s")
            }
            fields.append(("TTL", value))
        default:
            guard value.hasPrefix("/"), value.utf8.allSatisfy({ 0x21...0x7E ~= $0 }) else {
                throw ContainerError("\(Self.label(kind)) must be a percent-encoded path, such as /health")
            }
            fields += [("HTTP", "\(kind.trimmingPrefix("check_"))://\(target)\(value)"), ("DisableRedirects", "true")]
        }
        for (key, field) in Self.probeOptions { if let value = values[key] { fields.append((field, value)) } }
        return .object(fields.map { .init($0, .string($1)) })
    }

    /// Traefik reads the same settings from tags as from labels, but must connect to the published ports. Nil if one is not published.
    private func traefikTags(at own: Endpoint, among all: [Endpoint]) -> [String]? {
        var tags: [String] = []
        for label in labels.traefik {
            var value = label.value
            if let port = ServiceLabels.traefikPort(label) {
                guard let endpoint = all.first(where: { $0.inner == port && $0.address == own.address }) else { return nil }
                value = "\(endpoint.port)"
            }
            tags.append("\(label.key)=\(value)")
        }
        return tags
    }

    private static func label(_ key: String) -> String { "SERVICE_" + key.prefix(100).uppercased() }
}
