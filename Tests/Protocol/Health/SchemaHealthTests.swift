// Goal: a health report tells other nodes which schema changes its member has, and never claims one that the member lacks.

import PatinaCore
import Testing

@testable import PatinaProtocol

@Suite struct SchemaHealthTests {
    private static func health(of ids: some Sequence<Int>) -> SchemaHealth {
        var health = SchemaHealth()
        health.setHistory(ids.map { "change \($0)" })
        return health
    }

    private static func tags(_ ids: some Sequence<Int>) -> [UInt32] { ids.map { SchemaHealth.tag("change \($0)") } }

    private static func decoded(_ health: NodeHealth) throws -> NodeHealth {
        var writer = ByteWriter()
        health.write(to: &writer)
        #expect(writer.count < EncodedHealthReport.byteLimit - 2 * MemberAttributes.textLimit - 200)
        var reader = ByteReader(writer.bytes)
        return try NodeHealth(from: &reader)
    }

    @Test("schema health: the largest report fits, and one without a schema stays without")
    func encoding() throws {
        var health = NodeHealth()
        #expect(try Self.decoded(health).schema == nil)
        var schema = Self.health(of: 0..<100)
        (schema.isShared, schema.lacksMajority, schema.digest, schema.waitCount) = (true, true, .max, 1_000)
        let reason = String(repeating: "x", count: SchemaHealth.reasonBytes)
        schema.waits = (0..<3).map { SchemaHealth.Wait(table: $0, since: 1 << 50, hasFailed: $0 == 1, reason: reason) }
        (health.schema, health.checks) = (schema, .current(version: .max))
        health.problems = (0..<16).map { NodeHealth.Problem(kind: "\($0)", text: String(repeating: "y", count: 100)) }
        #expect(try Self.decoded(health).schema == schema)
        #expect(SchemaHealth.tag("a") == 0xDC4C_8601)
    }

    @Test(
        "check evidence: it is read as written with and without a schema, and is a serious change (evidence, has a schema)",
        arguments: [.current(version: 0), .current(version: .max), .verifying, .unpublished] as [CheckEvidence], [false, true])
    func evidence(evidence: CheckEvidence, hasSchema: Bool) throws {
        var plain = NodeHealth()
        (plain.schema, plain.hasCaughtUp) = (hasSchema ? Self.health(of: 0..<2) : nil, hasSchema)
        var health = plain
        var full = evidence
        (full.incarnation, full.isChange, full.leaves) = (9, hasSchema, !hasSchema)
        if hasSchema { full.setbacks = [.init(tag: 7, version: 1), .init(tag: .max, version: .max)] }
        health.checks = full
        if evidence == .unpublished { health.checks?.failures = [1, .max] }
        #expect(try Self.decoded(health) == health && Self.decoded(plain) == plain)
        #expect(health.change(since: plain) == .serious && health.change(since: health) == (evidence == .unpublished ? .serious : .none))
        // Release 0.5.0 reads only the lowest bit of the flags, which follow the record's length and the empty build.
        var writer = ByteWriter()
        health.write(to: &writer)
        var bytes = writer.bytes
        bytes[2] &= 1
        var reader = ByteReader(bytes)
        #expect(try NodeHealth(from: &reader) == plain)
    }

    @Test("check evidence: that of release 0.6.0 is read, which has a version only if it is current")
    func releasedEvidence() throws {
        var (version, nothing) = (ByteReader([5] as [UInt8]), ByteReader([] as [UInt8]))
        #expect(try CheckEvidence(.current, from: &version) == .current(version: 5))
        #expect(try CheckEvidence(.unpublished, from: &nothing) == .unpublished)
    }

    @Test("schema health: a member has exactly the changes that its report shows, and others are unknown")
    func received() {
        #expect(Self.health(of: [0, 2]).received(Self.tags(0..<4)) == [true, false, true, false])
        #expect(Self.health(of: 0..<40).received(Self.tags(0..<40)).allSatisfy { $0 == true })
        #expect(Self.health(of: 0..<38).received(Self.tags(0..<40)) == (0..<40).map { $0 < 38 })
        // The missing change is older than those that the report lists.
        let gap = Self.health(of: (0..<40).filter { $0 != 3 }).received(Self.tags(0..<40))
        #expect(gap == (0..<40).map { $0 < 24 ? nil : true })
    }

    @Test("schema health: a new change is published promptly, and the progress of a rebuild is not")
    func urgency() {
        var published = NodeHealth()
        published.schema = Self.health(of: 0..<2)
        published.schema?.waits = [SchemaHealth.Wait(table: 1, since: 1, hasFailed: false, reason: "rebuilding, 10 rows copied")]
        var (progressed, changed) = (published, published)
        progressed.schema?.waits[0].reason = "rebuilding, 2000 rows copied"
        changed.schema?.waits = []
        #expect([published, progressed, changed].map { $0.change(since: published) } == [.none, .minor, .serious])
    }
}
