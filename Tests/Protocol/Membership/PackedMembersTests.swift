// Goal: packed members and the packets that find differences are read as written, are small, and no bytes make a reader trap.
// Method: round trips of drawn lists; every truncation and drawn changes of their bytes, given to a machine that is in a join storm.

import Testing

@testable import PatinaCore
@testable import PatinaProtocol

@Suite struct PackedMembersTests {
    typealias Bench = MembershipBench

    /// That of `Sources/Protocol/wire-format.md`.
    static let example = PackedMembers(
        rows: [(ActorID(high: 0x11, low: 0x20), 0x0A00_0001 as UInt32), (ActorID(high: 1 << 63 | 0x11, low: 0x25), 0x0A00_0002)].map {
            let record = MemberRecord(actor: $0, address: Address(ipv4: $1, port: 4_001), generation: 3)
            return PackedMembers.Row(record: record, incarnation: 0, attributes: 0)
        }, attributes: [MemberAttributes(region: "ams").bytes[...]])

    static func bytes(_ members: PackedMembers) -> [UInt8] {
        var writer = ByteWriter()
        members.write(to: &writer)
        return writer.bytes
    }

    private func read(_ bytes: [UInt8]) -> PackedMembers? {
        var reader = ByteReader(bytes)
        return try? PackedMembers(from: &reader)
    }

    /// Members of one network and a few regions; or wild ones, which have nothing in common.
    private func drawn(_ count: Int, isWild: Bool = false, using random: inout Random) -> PackedMembers {
        let attributes = (0..<min(count, 19)).map { MemberAttributes(region: "r\($0)", features: .packedLists).bytes[...] }
        var rows: [PackedMembers.Row] = []
        for index in 0..<count {
            var record = MemberRecord(actor: .random(using: &random), address: MembershipCluster.address(index), generation: 1)
            if isWild {
                record.actor = ActorID(high: index == 1 ? .max : random.next(), low: random.next())
                record.generation = random.below(MemberClaim.counterLimit + 1)
                if index % 2 == 0 { record.address = Address(high: random.next(), low: random.next(), port: .max) }
            }
            rows.append(.init(record: record, incarnation: isWild ? random.next() >> 2 : 0, attributes: random.below(attributes.count)))
        }
        return PackedMembers(rows: rows.sorted { $0.record.actor < $1.record.actor }, attributes: attributes)
    }

    @Test("packed members: what was written is read", arguments: [0, 1, 2, 3, 8, 9, 255, 256], [false, true])
    func roundTrip(count: Int, isWild: Bool) {
        var random = Random(seed: UInt64(count))
        let members = drawn(count, isWild: isWild, using: &random)
        #expect(read(Self.bytes(members)) == members)
    }

    @Test("packed members: less than 17 bytes each (1,000 of one network)")
    func size() {
        var random = Random(seed: 1)
        #expect(Self.bytes(drawn(1_000, using: &random)).count < 17_000)
    }

    @Test("packed members: what no claim may say is refused, and so are too many")
    func refused() {
        var lists = [PackedMembers](repeating: Self.example, count: 5)
        lists[0].rows[1].record.address = Address(ipv4: 1, port: 0)
        lists[1].rows[1].record.generation = MemberClaim.counterLimit + 1
        lists[2].rows[0].incarnation = UInt64.max
        lists[3].rows[1].attributes = 1
        lists[4].rows = Array(repeating: Self.example.rows[0], count: PackedMembers.countLimit + 1)
        #expect(read(Self.bytes(Self.example)) == Self.example)
        for list in lists { #expect(read(Self.bytes(list)) == nil) }
    }

    @Test("long lists: packets are read as written, refused when cut off, and no changed one traps a machine in a join storm")
    func packets() throws {
        var random = Random(seed: 2)
        let attributes = MemberAttributes(features: .packedLists)
        func packet(_ body: MembershipPacket.Body) -> MembershipPacket {
            MembershipPacket(sender: Bench.record(1), incarnation: 0, attributes: attributes.bytes[...], body: body)
        }
        let bodies: [MembershipPacket.Body] = [
            .offer(isJoinStorm: true), .summary(.init(link: .asked, salt: 7, sums: [1, 2, 3, .max])),
            .keys(.init(link: .granted, salt: .max, buckets: (0..<16).map { $0 % 3 == 0 }, keys: [0, 5, 5, .max])),
            .entries(.init(salt: 9, wanted: [1, 300], members: drawn(3, using: &random))),
        ]
        for body in bodies {
            let bytes = packet(body).encoded
            #expect(try MembershipPacket(bytes[...]) == packet(body))
            for length in 0..<bytes.count { #expect((try? MembershipPacket(bytes[..<length])) == nil) }
            let bench = MembershipBench(attributes: attributes)
            bench.handle(.started)
            bench.handle(.messageReceived(packet(.entries(.init(members: drawn(30, using: &random)))).encoded[...], from: bench.source))
            #expect(bench.machine.joinStorm.isOn)
            for round in 0..<100 {
                var changed = bytes
                changed[random.below(bytes.count)] = UInt8(truncatingIfNeeded: random.next() >> random.below(UInt64(64)))
                let read = try? MembershipPacket(changed[...])
                #expect((read == nil) == (read.flatMap { try? MembershipPacket($0.encoded[...]) } == nil))
                // Reading what is sent objects to what cannot be read.
                _ = bench.handle(.messageReceived(changed[...], from: bench.source)).packets
                if round % 10 == 0 { _ = bench.fire(.gossip(life: bench.machine.life), after: .milliseconds(200)).packets }
            }
        }
    }
}
