import PatinaCore
import PatinaJSON

/// A port inside a container. TCP ports sort first.
struct ContainerPort: Hashable, Comparable, Sendable {
    let number: UInt16
    var isUDP = false

    static func < (left: Self, right: Self) -> Bool { left.isUDP == right.isUDP ? left.number < right.number : right.isUDP }
}

extension ContainerPort {
    /// Parses `80/tcp` or `53/udp`.
    init?(_ text: String) {
        let parts = text.split(separator: "/")
        guard parts.count == 2, let number = UInt16(parts[0]), number > 0, parts[1] == "tcp" || parts[1] == "udp" else { return nil }
        self.init(number: number, isUDP: parts[1] == "udp")
    }
}

/// How a container is connected, and where other hosts reach its ports.
struct ContainerNetwork: Sendable {
    struct Endpoint: Sendable {
        let inner: ContainerPort
        /// Nil for the host's address in the catalog.
        let address: Address?
        let port: UInt16
    }

    /// The host's addresses on the default bridges of Docker and Podman: 172.17.0.1 and 10.88.0.1.
    private static let defaultGateways: [UInt32] = [0xAC11_0001, 0x0A58_0001]

    /// Identifies the network namespace; nil if the engine does not report it.
    let namespace: String?
    private let isPodman: Bool
    private let mode: String
    /// An address is nil if the port is published for both IP versions.
    private var bindings: [Endpoint] = []
    private var addresses: [String: Address] = [:]
    private var gateways: [Address] = []
    private var hasIPv6 = false

    init(_ document: JSONValue) {
        mode = document["HostConfig"]?["NetworkMode"]?.string ?? ""
        let settings = document["NetworkSettings"] ?? .null
        namespace = settings["SandboxKey"]?.string.flatMap { $0.isEmpty ? nil : $0 }
        // Only Docker gives a namespace an ID.
        isPodman = namespace != nil && (settings["SandboxID"]?.string ?? "").isEmpty
        for entry in settings.entries(of: "Ports") {
            for binding in entry.value.array ?? [] {
                let address = Self.address(binding["HostIp"])
                guard let inner = ContainerPort(entry.key), let port = UInt16(binding["HostPort"]?.string ?? ""), port > 0,
                    address != nil || binding["HostIp"]?.isUnset != false
                else { continue }
                bindings.append(Endpoint(inner: inner, address: address, port: port))
            }
        }
        for entry in settings.entries(of: "Networks") {
            gateways += ["Gateway", "IPv6Gateway"].compactMap { Self.address(entry.value[$0]) }
            addresses[entry.key] = Self.address(entry.value["IPAddress"]) ?? Self.address(entry.value["GlobalIPv6Address"])
            if Self.address(entry.value["GlobalIPv6Address"]) != nil { hasIPv6 = true }
        }
    }

    /// The container whose network this one shares, as in a pod.
    var owner: String? {
        let id = String(mode.trimmingPrefix("container:"))
        return id != mode && Container.isIdentifier(id) ? id : nil
    }

    /// On a bridge, rootful Podman forwards IPv6 only to a container that has such an address. Rootless Podman has a proxy instead.
    private var podmanForwardsIPv6: Bool {
        let isRootless = namespace?.hasPrefix("/run/netns/") == false
        return hasIPv6 || addresses.isEmpty || isRootless
    }

    /// One endpoint for each reachable port, in order.
    ///
    /// - Parameter declared: the ports that the container exposes, or that its labels name.
    func endpoints(declared: [ContainerPort], _ settings: ContainerSettings) -> [Endpoint] {
        let routed = settings.network.flatMap { addresses[$0] }
        if routed != nil || mode == "host" {
            return Set(declared + bindings.map(\.inner)).sorted().map { Endpoint(inner: $0, address: routed, port: $0.number) }
        }
        // Docker lists a port once for each IP version, and may give the two different numbers.
        let isIPv6 = settings.hostAddress.ipv4 == nil
        let reachable = bindings.filter { binding in
            guard let address = binding.address else { return !isIPv6 || podmanForwardsIPv6 }
            // Newer releases of Podman also report 0.0.0.0 for a port that is published for both IP versions.
            if address.isUnspecified { return isPodman && isIPv6 ? podmanForwardsIPv6 : (address.ipv4 == nil) == isIPv6 }
            // Every host has the same address on its bridge. The engine names only the bridges that this container is connected to.
            let isDefaultGateway = Self.defaultGateways.contains { $0 == address.ipv4 && !settings.ownAddresses.contains($0) }
            return !isDefaultGateway && !gateways.contains(address)
        }
        return Dictionary(grouping: reachable, by: \.inner).sorted { $0.key < $1.key }.map { _, all in
            let best = all.first { $0.address.map { ($0.ipv4 == nil) == isIPv6 } ?? true } ?? all[0]
            return Endpoint(inner: best.inner, address: best.address?.isUnspecified == true ? nil : best.address, port: best.port)
        }
    }

    /// Nil also for a loopback or link-local address, which means something else on every host.
    private static func address(_ value: JSONValue?) -> Address? {
        guard case .ip(let address) = ServiceAddress(value?.string ?? "") else { return nil }
        if let number = address.ipv4 { return number >> 24 == 127 || number >> 16 == 0xA9FE ? nil : address }
        let isLoopback = address.high == 0 && address.low == 1
        return isLoopback || address.high >> 48 == 0xFE80 ? nil : address
    }
}
