// Goal: operators learn which members are down, and since when.

import PatinaProtocol
import Testing

@testable import PatinaHost

@Suite struct DownHostSymptomsTests {
    private func host(_ number: UInt16, _ state: Member.State, port: UInt16? = nil, since: Int64 = 86_400_000) -> HostReport {
        let address = Address(ipv4: 0x7F00_0001, port: port ?? number)
        let member = Member(
            record: MemberRecord(actor: ActorID(high: 1, low: UInt64(number)), address: address, generation: 1), incarnation: 0,
            state: state, attributes: MemberAttributes(host: "host-\(port ?? number)"))
        var report = MemberReport(member)
        report.since = since
        return HostReport(report)
    }

    @Test("down hosts: a failed host is a problem; one that has left, is suspected, was replaced or is ephemeral is none")
    func down() {
        var ephemeral = host(6, .down)
        ephemeral.member.member.attributes = MemberAttributes().markedEphemeral()
        let hosts = [host(1, .alive), host(2, .left), host(3, .down), host(4, .suspect), host(5, .down, port: 1), ephemeral]
        #expect(hosts.markingReplaced().map(\.fate) == [.alive, .left, .down, .suspect, .replaced, .left])
        let texts = Symptom.down(among: hosts.markingReplaced(), wall: 0).map { $0.text.prefix { $0 != ";" } }
        #expect(texts == ["host-3 has been down since 1970-01-02T00:00:00Z: it does not respond at 127.0.0.1:3"])
    }

    @Test("down hosts: a replaced member is no problem when its successor has left, but one that fails after another's leave is")
    func succession() {
        for (first, second, count) in [(Member.State.down, Member.State.left, 0), (.left, .down, 1)] {
            let hosts = [host(1, first, since: 1), host(2, second, port: 1, since: 2)].markingReplaced()
            #expect(Symptom.down(among: hosts, wall: 0).count == count)
        }
        let unheard = HostReport(MemberReport(host(2, .down, port: 1).member.member, standing: .unheard))
        #expect([host(1, .down), unheard].markingReplaced().map(\.fate) == [.replaced, .unheard])
    }

    @Test("down hosts: a host of another name that has taken the address is no successor")
    func reusedAddress() {
        var stranger = host(2, .alive, port: 1)
        stranger.member.member.attributes = MemberAttributes(host: "stranger")
        #expect([host(1, .down), stranger].markingReplaced().map(\.fate) == [.down, .alive])
    }

    @Test("down hosts: of many, some are named and the rest are counted")
    func many() {
        let symptoms = Symptom.down(among: (1...25).map { host(UInt16($0), .down) }, wall: 86_401_000)
        #expect(symptoms.first?.age == .seconds(1))
        #expect(symptoms.count == Symptom.namedLimit + 1 && symptoms.last?.text == "more members are down: 15")
    }
}
