// Goal: a host's keys and lost versions outlast the member and a restart, within limits.

import PatinaProtocol
import Testing

@testable import PatinaHost

@Suite struct KnownHostsTests {
    private func record(_ number: UInt64) -> MemberRecord {
        MemberRecord(actor: ActorID(high: 1, low: number), address: Address(ipv4: 1, port: 1), generation: 1)
    }

    @Test("known hosts: keys and losses survive a restart, a loss is new only once, and truncated bytes are harmless")
    func restart() {
        let keys = PublicKeyID.list(Array(0..<32)[...])
        let actor = record(1).actor
        var known = KnownHosts()
        known.note(record(1), MemberAttributes(host: "cedar").with(keyIDs: [keys[0]]).markedEphemeral(), wall: 5)
        known.note(record(1), MemberAttributes(), wall: 6)
        known.note(observed: keys, of: actor)
        let first = known.note(lost: IntervalSet(3...4), of: actor)
        #expect(first == IntervalSet(3...4) && known.hasChanged)
        var restored = KnownHosts(bytes: known.bytes)
        #expect(restored.hosts == known.hosts && !restored.hasChanged)
        #expect(restored.hosts[actor]?.keys == keys && restored.hosts[actor]?.keysInUse == [keys[0]])
        #expect(restored.hosts[actor]?.name == "cedar" && restored.hosts[actor]?.isEphemeral == true)
        let new = restored.note(lost: IntervalSet(3...5), of: actor)
        #expect(new == IntervalSet(5...5))
        for count in 0..<known.bytes.count { #expect(KnownHosts(bytes: Array(known.bytes.prefix(count))).lostVersions.isEmpty) }
    }

    @Test("known hosts: a host cannot hide its key by advertising others")
    func earlierKeys() {
        let keys = PublicKeyID.list((0..<UInt8(40)).flatMap { [UInt8](repeating: $0, count: PublicKeyID.size) }[...])
        var known = KnownHosts()
        for key in keys { known.note(record(1), MemberAttributes(host: "cedar").with(keyIDs: [key]), wall: 5) }
        let restored = KnownHosts(bytes: known.bytes).hosts[record(1).actor]
        let expected: [PublicKeyID] = [keys[39]] + keys.prefix(KnownHosts.earlierKeyLimit)
        #expect(restored?.keys == expected && restored?.keysInUse == [keys[39]])
    }

    @Test("known hosts: beyond the limit the oldest former hosts are dropped, but no member")
    func limit() {
        var known = KnownHosts()
        for number in 0...KnownHosts.formerLimit + 1 { known.note(record(UInt64(number)), MemberAttributes(), wall: Int64(number)) }
        known.trim { $0.low == 0 }
        #expect([0, 1, 2].map { known.hosts[record($0).actor] != nil } == [true, false, true])
        known.note(record(9_999), MemberAttributes().markedEphemeral(), wall: 9_999)
        known.trim { $0.low == 0 }
        #expect([2, 9_999].map { known.hosts[record($0).actor] != nil } == [true, false])
    }
}
