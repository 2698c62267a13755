import PatinaProtocol

/// Chooses the address that a node advertises when none is configured: the local address from which it reaches its peers.
struct AddressChoice {
    struct Interface: Hashable {
        var name: String
        var address: Address
    }

    /// The addresses of the machine, in the system's order.
    var interfaces: [Interface]
    /// Returns the local source address for a destination; nil if there is no route.
    var source: (Address) -> Address?
    /// Whether the node's certificate names an address. Peers reject the node at any other address.
    var isCertified: (Address) -> Bool = { _ in false }

    /// Documentation addresses, which no network uses. Looking up their route yields the default route.
    static let elsewhere = ["192.0.2.1:9", "[2001:db8::1]:9"].compactMap { Address($0) }
    /// The number of peers to consider. More would not improve the choice.
    static let peerLimit = 16
    /// Name prefixes of bridges to local containers and virtual machines. Their addresses are the same on many hosts.
    private static let inner = [
        "docker", "br-", "virbr", "cni", "podman", "veth", "vnet", "vmnet", "vboxnet", "lxc", "lxd", "incus", "cali", "cilium", "flannel",
        "kube", "weave",
    ]
    /// The address that VirtualBox gives to the first interface of every virtual machine.
    private static let virtualBoxDefault = Address("10.0.2.15:0")

    /// The addresses to advertise, best first. There is at least one; the others are fallbacks for when no peer responds.
    ///
    /// - Parameters:
    ///   - bound: the socket's wildcard address. The results get its port.
    ///   - bootstrap: the resolved addresses of each bootstrap entry.
    ///   - members: the addresses of persisted members.
    func candidates(bound: Address, bootstrap: [[Address]], members: [Address] = []) -> [Address] {
        // Skip members that advertise an address of this machine: they are misconfigured, or run on the same host.
        let others = members.filter { source($0)?.isSameHost(as: $0) != true }
        let peers = Array((bootstrap + others.map { [$0] }).prefix(Self.peerLimit))
        let families = self.families(bound, peers)
        var found: [Address] = []
        for isIPv4 in families {
            for peer in peers.joined() where (peer.ipv4 != nil) == isIPv4 {
                guard let address = source(peer), address.isAdvertisable, !found.contains(where: address.isSameHost) else { continue }
                found.append(address)
            }
        }
        let certified = interfaces.map(\.address).filter { address in
            address.isAdvertisable && isCertified(address) && families.contains(address.ipv4 != nil)
                && !found.contains(where: address.isSameHost)
        }
        if found.isEmpty, certified.isEmpty { found.append(fallback(families)) }
        found = found.filter(isCertified) + certified + found.filter { !isCertified($0) }
        return found.map { Address(high: $0.high, low: $0.low, port: bound.port) }
    }

    /// Whether the machine has an address.
    func has(_ address: Address) -> Bool {
        // The loopback interface lists one address, but owns all of 127.0.0.0/8.
        address.ipv4.map { $0 >> 24 == 127 } == true || interfaces.contains { $0.address.isSameHost(as: address) }
    }

    /// The address families that may be advertised, true for IPv4. The family that more peers use comes first.
    ///
    /// IPv4 wins a tie, because most peers bind an IPv4 address and cannot reach IPv6.
    private func families(_ bound: Address, _ peers: [[Address]]) -> [Bool] {
        if bound.ipv4 != nil { return [true] }
        guard !peers.isEmpty else { return [false, true] }
        func count(_ isIPv4: Bool) -> Int { peers.count { $0.contains { ($0.ipv4 != nil) == isIPv4 && source($0) != nil } } }
        return count(true) >= count(false) ? [true, false] : [false, true]
    }

    /// With no known peer: the source address of the default route, then an address on a shared network, then loopback.
    private func fallback(_ families: [Bool]) -> Address {
        let routed = families.flatMap { isIPv4 in Self.elsewhere.filter { ($0.ipv4 != nil) == isIPv4 } }.compactMap(source)
        let (outer, inner) = (interfaces.filter { !$0.isInner(Self.inner) }, interfaces.filter { $0.isInner(Self.inner) })
        let listed = families.flatMap { isIPv4 in (outer + inner).filter { ($0.address.ipv4 != nil) == isIPv4 }.map(\.address) }
        let usable = (routed + listed).filter(\.isAdvertisable)
        let innerHosts = inner.map(\.address)
        return usable.first { address in
            Self.virtualBoxDefault?.isSameHost(as: address) != true && !innerHosts.contains(where: address.isSameHost)
        } ?? usable.first ?? Address(ipv4: 0x7F00_0001, port: 0)
    }
}

extension AddressChoice.Interface {
    fileprivate func isInner(_ names: [String]) -> Bool { names.contains { name.hasPrefix($0) } }
}

extension Address {
    /// `0.0.0.0` or `::`: every address of the machine.
    var isWildcard: Bool { ipv4 == 0 || (high == 0 && low == 0) }

    func isSameHost(as other: Address) -> Bool { (high, low) == (other.high, other.low) }

    /// Whether other machines could reach this address: it is neither loopback nor link-local.
    fileprivate var isAdvertisable: Bool {
        if let ipv4 { return ipv4 >> 24 != 127 && ipv4 >> 16 != 0xA9FE && ipv4 != 0 }
        return !(high == 0 && low <= 1) && high >> 54 != 0x3FA
    }
}
