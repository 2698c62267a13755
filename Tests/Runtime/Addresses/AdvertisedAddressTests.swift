import PatinaProtocol
import Testing

@testable import PatinaRuntime

/// Which of its addresses a machine advertises when its configuration names none.
@Suite("Advertised address")
struct AdvertisedAddressTests {
    /// A machine with interfaces, and for each network the address from which it is reached; the last fitting one counts.
    struct Host: Sendable {
        var interfaces: [(String, String)]
        var routes: [(prefix: String, source: String)]

        var choice: AddressChoice {
            AddressChoice(
                interfaces: interfaces.compactMap { name, address in Address(host(address)).map { .init(name: name, address: $0) } },
                source: { [routes] destination in
                    let text = destination.host
                    return routes.last { text.hasPrefix($0.prefix) && text.contains(":") == $0.source.contains(":") }
                        .flatMap { Address(host($0.source)) }
                })
        }
    }

    private static let loopback = [("lo", "127.0.0.1"), ("lo", "::1")]
    /// Docker was there first, and the cluster is in the second network card's network.
    static let server = Host(
        interfaces: loopback + [("docker0", "172.17.0.1"), ("br-1f2e", "172.18.0.1"), ("eth0", "10.1.2.3"), ("eth1", "10.9.0.3")],
        routes: [("", "10.1.2.3"), ("10.9.", "10.9.0.3"), ("172.17.", "172.17.0.1"), ("127.", "127.0.0.1"), ("10.1.2.3", "10.1.2.3")])
    /// As VirtualBox and Vagrant make them: the default route leads through an address that all of them have.
    static let box = Host(
        interfaces: loopback + [("eth0", "10.0.2.15"), ("eth1", "10.91.0.2")], routes: [("", "10.0.2.15"), ("10.91.", "10.91.0.2")])
    /// With IPv4 and IPv6.
    static let dual = Host(
        interfaces: loopback + [("eth0", "fe80::7"), ("eth0", "10.0.0.7"), ("eth0", "fd00::7")],
        routes: [("", "10.0.0.7"), ("", "fd00::7"), ("127.", "127.0.0.1")])
    static let nowhere = Host(interfaces: loopback, routes: [("127.", "127.0.0.1")])
    /// Nothing but containers' networks, and no default route.
    static let inner = Host(interfaces: loopback + [("virbr0", "192.168.122.1")], routes: [])

    static let cases: [(name: String, host: Host, bound: String, peers: [[String]], expected: [String])] = [
        ("the network of the peers", server, "0.0.0.0", [["10.9.0.1"]], ["10.9.0.3"]),
        ("the network of the peers, from a socket of both families", server, "::", [["10.9.0.1"]], ["10.9.0.3"]),
        ("peers in two networks", server, "0.0.0.0", [["10.9.0.1"], ["10.1.2.9"]], ["10.9.0.3", "10.1.2.3"]),
        ("a list that has this machine itself", server, "0.0.0.0", [["10.1.2.3"], ["10.1.2.4"]], ["10.1.2.3"]),
        ("nobody is known: the default route, not the first interface", server, "0.0.0.0", [], ["10.1.2.3"]),
        ("peers on this machine: as if nobody were known", server, "0.0.0.0", [["127.0.0.1"]], ["10.1.2.3"]),
        ("a virtual machine and its peers", box, "0.0.0.0", [["10.91.0.1"]], ["10.91.0.2"]),
        ("a virtual machine that knows nobody: not the address that all have", box, "0.0.0.0", [], ["10.91.0.2"]),
        ("peers with IPv4 only", dual, "::", [["10.0.0.1"]], ["10.0.0.7"]),
        ("peers with IPv6 only", dual, "::", [["fd00::1"]], ["fd00::7"]),
        (
            "a name with both families, and a host with IPv4 only", dual, "::", [["fd00::1", "10.0.0.1"], ["10.0.0.2"]],
            ["10.0.0.7", "fd00::7"]
        ),
        ("more hosts with IPv6 only", dual, "::", [["fd00::1"], ["fd00::2"], ["10.0.0.2"]], ["fd00::7", "10.0.0.7"]),
        ("as many of each", dual, "::", [["10.0.0.1"], ["fd00::1"]], ["10.0.0.7", "fd00::7"]),
        ("an IPv4 socket and an IPv6 peer", dual, "0.0.0.0", [["fd00::1"]], ["10.0.0.7"]),
        ("nobody is known, and the socket is one of both families", dual, "::", [], ["fd00::7"]),
        ("a machine without a network", nowhere, "::", [["127.0.0.1"]], ["127.0.0.1"]),
        ("nothing but a network of virtual machines", inner, "0.0.0.0", [], ["192.168.122.1"]),
    ]

    @Test("advertised address: the one from which others are reached (situation)", arguments: cases.indices)
    func chosen(index: Int) throws {
        let (name, machine, bound, peers, expected) = Self.cases[index]
        let found = machine.choice.candidates(
            bound: try #require(Address(host(bound, 4_001))), bootstrap: peers.map { $0.compactMap { Address(host($0)) } })
        #expect(found == expected.compactMap { Address(host($0, 4_001)) }, "\(name)")
    }

    @Test("advertised address: members show the network, except those that advertise an address of this machine")
    func members() throws {
        let bound = try #require(Address("0.0.0.0:4001"))
        let members = ["172.17.0.1:4001", "10.9.0.1:4001"].compactMap { Address($0) }
        #expect(Self.server.choice.candidates(bound: bound, bootstrap: [], members: members) == [Address("10.9.0.3:4001")])
        #expect(Self.server.choice.candidates(bound: bound, bootstrap: [], members: [members[0]]) == [Address("10.1.2.3:4001")])
    }

    @Test("advertised address: one that the certificate names comes first, as others refuse it at any other")
    func certified() throws {
        let bound = try #require(Address("0.0.0.0:4001"))
        let peers = ["10.1.2.9:4001", "10.9.0.1:4001"].compactMap { Address($0).map { [$0] } }
        func candidates(_ name: String, _ peers: [[Address]]) -> [String] {
            var choice = Self.server.choice
            choice.isCertified = { $0.host == name }
            return choice.candidates(bound: bound, bootstrap: peers).map(\.host)
        }
        #expect(candidates("10.9.0.3", peers) == ["10.9.0.3", "10.1.2.3"])
        #expect(candidates("10.9.0.3", [peers[0]]) == ["10.9.0.3", "10.1.2.3"])
        #expect(candidates("10.9.0.3", []) == ["10.9.0.3"])
        #expect(candidates("10.77.0.3", peers) == ["10.1.2.3", "10.9.0.3"])
        #expect(candidates("127.0.0.1", peers) == ["10.1.2.3", "10.9.0.3"])
    }

    @Test("advertised address: a member that went down at another's address is named, but not this node's previous identity")
    func shared() throws {
        let address = try #require(Address("10.0.0.1:4001"))
        func member(_ low: UInt64, _ state: Member.State) -> Member {
            Member(record: MemberRecord(actor: ActorID(high: 1, low: low), address: address, generation: 1), incarnation: 0, state: state)
        }
        var addresses = SharedAddresses()
        let (holder, hidden) = (member(1, .alive), member(2, .alive))
        addresses.joined(hidden.record, [holder])
        let members = [holder, member(2, .down)]
        #expect(addresses.holder(insteadOf: hidden.record, members) == holder.record.actor)
        #expect(addresses.unreachable(members, own: ActorID(high: 1, low: 3), isAlone: false).count == 1)
        #expect(addresses.unreachable(members, own: holder.record.actor, isAlone: false).isEmpty)
        #expect(addresses.unreachable(members, own: holder.record.actor, isAlone: true).count == 1)
    }

    @Test("advertised address: members that an IPv4 socket cannot reach are named until they advertise another address")
    func families() throws {
        var families = AddressFamilyMismatches()
        let bound = Address("10.0.0.1:4001")
        var record = MemberRecord(actor: ActorID(high: 1, low: 2), address: try #require(Address("[fd00::7]:4001")), generation: 1)
        let member = Member(record: record, incarnation: 0, state: .down)
        #expect(families.came(record, bound: bound, among: [])?.contains("[fd00::7]:4001") == true)
        #expect(families.came(record, bound: bound, among: []) == nil)
        #expect(families.problems([member]).count == 1 && families.problems([]).isEmpty)
        record.address = try #require(Address("10.0.0.7:4001"))
        #expect(families.came(record, bound: bound, among: []) == nil)
        #expect(families.problems([member]).isEmpty)
        for low in 3..<40 {
            record = MemberRecord(actor: ActorID(high: 1, low: UInt64(low)), address: member.record.address, generation: 1)
            #expect(families.came(record, bound: bound, among: []) != nil, "those that are gone leave room for others")
        }
        #expect(families.came(member.record, bound: Address("[::]:4001"), among: []) == nil)
    }
}

/// An address with a port, as text.
private func host(_ address: String, _ port: Int = 9) -> String { address.contains(":") ? "[\(address)]:\(port)" : "\(address):\(port)" }
