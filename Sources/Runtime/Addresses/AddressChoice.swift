import PatinaProtocol

/// Which of its machine's addresses a node tells others, when its configuration names none: the one from which it reaches them.
struct AddressChoice {
    struct Interface: Hashable {
        var name: String
        var address: Address
    }

    /// The addresses of the machine, in the system's order.
    var interfaces: [Interface]
    /// The address from which the machine would send to another one; nil: there is no way.
    var source: (Address) -> Address?
    /// Whether the node's certificate names the host of an address. Others refuse it at any other one.
    var isCertified: (Address) -> Bool = { _ in false }

    /// Places that no network has: what is sent there would leave by the default route.
    static let elsewhere = ["192.0.2.1:9", "[2001:db8::1]:9"].compactMap { Address($0) }
    /// Peers that are looked at; more would not tell more.
    static let peerLimit = 16
    /// Interfaces that lead to containers and virtual machines of this machine. They have the same addresses on many machines.
    private static let inner = [
        "docker", "br-", "virbr", "cni", "podman", "veth", "vnet", "vmnet", "vboxnet", "lxc", "lxd", "incus", "cali", "cilium", "flannel",
        "kube", "weave",
    ]
    /// What VirtualBox gives to the first interface of each of its machines.
    private static let everybodys = Address("10.0.2.15:0")

    /// What may be told, the best first, at least one. The others are for when nobody answers.
    ///
    /// - Parameters:
    ///   - bound: the socket's address, which is a wildcard. Its port is that of the result.
    ///   - bootstrap: for each entry of the list the addresses that it means.
    ///   - members: addresses of members that are remembered.
    func candidates(bound: Address, bootstrap: [[Address]], members: [Address] = []) -> [Address] {
        // A member that tells an address of this very machine is there by a mistake of its own, or a neighbour.
        let others = members.filter { source($0)?.isSameHost(as: $0) != true }
        let peers = Array((bootstrap + others.map { [$0] }).prefix(Self.peerLimit))
        let families = self.families(bound, peers)
        var found: [Address] = []
        for isIPv4 in families {
            for peer in peers.joined() where (peer.ipv4 != nil) == isIPv4 {
                guard let address = source(peer), address.isTold, !found.contains(where: address.isSameHost) else { continue }
                found.append(address)
            }
        }
        let certified = interfaces.map(\.address).filter { address in
            address.isTold && isCertified(address) && families.contains(address.ipv4 != nil) && !found.contains(where: address.isSameHost)
        }
        if found.isEmpty, certified.isEmpty { found.append(fallback(families)) }
        found = found.filter(isCertified) + certified + found.filter { !isCertified($0) }
        return found.map { Address(high: $0.high, low: $0.low, port: bound.port) }
    }

    /// Whether the machine has an address.
    func has(_ address: Address) -> Bool {
        // The loopback interface names one address, and has all that begin like it.
        address.ipv4.map { $0 >> 24 == 127 } == true || interfaces.contains { $0.address.isSameHost(as: address) }
    }

    /// The families of addresses that may be told, true for IPv4, the better one first: that in which more of the peers are called.
    ///
    /// A socket that is bound to one IPv4 address reaches no IPv6 address, and such are the most. So IPv4 is better among equals.
    private func families(_ bound: Address, _ peers: [[Address]]) -> [Bool] {
        if bound.ipv4 != nil { return [true] }
        guard !peers.isEmpty else { return [false, true] }
        func count(_ isIPv4: Bool) -> Int { peers.count { $0.contains { ($0.ipv4 != nil) == isIPv4 && source($0) != nil } } }
        return count(true) >= count(false) ? [true, false] : [false, true]
    }

    /// Nobody is known: the address of the default route, else one of a network that others may be in, loopback last.
    private func fallback(_ families: [Bool]) -> Address {
        let routed = families.flatMap { isIPv4 in Self.elsewhere.filter { ($0.ipv4 != nil) == isIPv4 } }.compactMap(source)
        let (outer, inner) = (interfaces.filter { !$0.isInner(Self.inner) }, interfaces.filter { $0.isInner(Self.inner) })
        let listed = families.flatMap { isIPv4 in (outer + inner).filter { ($0.address.ipv4 != nil) == isIPv4 }.map(\.address) }
        let usable = (routed + listed).filter(\.isTold)
        let innerHosts = inner.map(\.address)
        return usable.first { address in
            Self.everybodys?.isSameHost(as: address) != true && !innerHosts.contains(where: address.isSameHost)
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

    /// Whether others may reach a machine by it: neither loopback nor link-local.
    fileprivate var isTold: Bool {
        if let ipv4 { return ipv4 >> 24 != 127 && ipv4 >> 16 != 0xA9FE && ipv4 != 0 }
        return !(high == 0 && low <= 1) && high >> 54 != 0x3FA
    }
}
