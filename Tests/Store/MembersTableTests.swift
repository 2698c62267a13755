import Foundation
import PatinaProtocol
import Testing

@testable import PatinaStore

/// `__patina_members`: what queries see of the cluster.
@Suite struct MembersTableTests {
    private static func row(
        _ number: Int, _ state: Member.State = .alive, region: String? = "ams", distance: Int? = 1, generation: UInt64 = 1
    ) -> MemberChanges.Row {
        MemberChanges.Row(
            record: MemberRecord(
                actor: StoreHarness("").actor(number), address: Address(ipv4: 0x0A00_0000 + UInt32(number), port: 4_001),
                generation: generation),
            state: state, attributes: region.map { MemberAttributes(host: "host-\(number)", region: $0) } ?? MemberAttributes(),
            roundTripClass: distance)
    }

    private static let columns = "SELECT address, host, region, state, since, rtt_class FROM __patina_members ORDER BY actor"

    @Test("members table: rows come, change and go; since is when the state changed")
    func rows() throws {
        let harness = StoreHarness("members-rows")
        let store = try harness.store()
        defer { store.close() }
        harness.clock.nanoseconds = 5_000_000_000
        try store.show(MemberChanges(rows: [Self.row(1), Self.row(2, region: nil, distance: nil)]))
        #expect(try store.rows("SELECT actor FROM __patina_members ORDER BY actor") == [1, 2].map { [.blob(harness.actor($0).bytes)] })
        #expect(
            try store.rows(Self.columns) == [
                [.text("10.0.0.1:4001"), .text("host-1"), .text("ams"), .text("alive"), .integer(5_000), .integer(1)],
                [.text("10.0.0.2:4001"), .null, .null, .text("alive"), .integer(5_000), .null],
            ])
        harness.clock.nanoseconds = 6_000_000_000
        try store.show(MemberChanges(rows: [Self.row(1, distance: 2), Self.row(2, .down)]))
        #expect(
            try store.rows("SELECT region, state, since, rtt_class FROM __patina_members ORDER BY actor") == [
                [.text("ams"), .text("alive"), .integer(5_000), .integer(2)], [.text("ams"), .text("down"), .integer(6_000), .integer(1)],
            ])
        // A new run of which nothing is known yet keeps the region, one that says another has that.
        try store.show(MemberChanges(rows: [Self.row(1, region: nil, generation: 2), Self.row(2, region: "fra", generation: 2)]))
        #expect(try store.rows("SELECT region FROM __patina_members ORDER BY actor") == [[.text("ams")], [.text("fra")]])
        // Who was forgotten may be back at once.
        try store.show(MemberChanges(forgotten: [harness.actor(1), harness.actor(2)], rows: [Self.row(2, .suspect)]))
        #expect(try store.rows("SELECT state FROM __patina_members") == [[.text("suspect")]])
    }

    @Test("members table: what stays as it is costs no write")
    func unchanged() throws {
        let store = try StoreHarness("members-unchanged").store()
        defer { store.close() }
        let rows = (1...100).map { Self.row($0) }
        try store.show(MemberChanges(rows: rows))
        let before = try store.connection.integer("SELECT total_changes()")
        try store.show(MemberChanges(rows: rows))
        #expect(try store.connection.integer("SELECT total_changes()") == before)
        try store.show(MemberChanges(rows: rows.dropLast() + [Self.row(100, .down)]))
        #expect(try store.connection.integer("SELECT total_changes()") == before + 1)
    }

    @Test("members table: it shows no member as alive that this run has not heard of")
    func restart() throws {
        let harness = StoreHarness("members-restart")
        let anchor = try MemoryAnchor(name: "members-restart-1")
        defer { anchor.close() }
        let store = try harness.store()
        try store.show(MemberChanges(rows: [Self.row(1), Self.row(2)]))
        store.close()
        let again = try harness.store()
        defer { again.close() }
        #expect(try again.rows(Self.columns).isEmpty)
    }

    @Test("members table: queries read and join it, and no transaction writes it")
    func access() throws {
        let harness = StoreHarness("members-access")
        let store = try harness.store(schema: "CREATE TABLE services (id TEXT NOT NULL PRIMARY KEY, host TEXT, healthy INTEGER)")
        defer { store.close() }
        try store.run("INSERT INTO services VALUES ('a', 'host-1', 1), ('b', 'host-2', 1), ('c', 'host-1', 0)")
        try store.show(MemberChanges(rows: [Self.row(1), Self.row(2, .down)]))
        let reader = try store.makeReader()
        defer { reader.close() }
        let query = """
            SELECT s.id FROM services AS s JOIN __patina_members AS m ON m.host = s.host WHERE s.healthy AND m.state = 'alive'
            """
        let cursor = try reader.prepare(Statement(query))
        #expect(try cursor.next() == [.text("a")])
        #expect(try cursor.next() == nil)
        for statement in ["DELETE FROM __patina_members", "UPDATE __patina_members SET state = 'alive'"] {
            #expect(throws: StoreError.self) { try store.run(statement) }
        }
        #expect(try store.rows("SELECT state FROM __patina_members ORDER BY actor") == [[.text("alive")], [.text("down")]])
    }

    @Test("members table: a database of format 5 keeps the members that it knew, and is read as it is")
    func migration() throws {
        let path = FileManager.default.temporaryDirectory.appending(path: "patina-members-\(UUID().uuidString)").path
        defer {
            for suffix in ["", "-wal", "-shm", ".reservation", ".mark"] { try? FileManager.default.removeItem(atPath: path + suffix) }
        }
        let known = MemberRecord(actor: StoreHarness("").actor(7), address: Address(ipv4: 1, port: 1), generation: 3)
        let store = try Store(.file(path), options: StoreOptions())
        #expect(store.perform(.saveMembers([known])) == .savedMembers)
        // What format 5 had.
        for statement in [
            "DROP TABLE __patina_members",
            """
            CREATE TABLE __patina_members (actor BLOB NOT NULL PRIMARY KEY, address TEXT NOT NULL, generation INTEGER NOT NULL)
                WITHOUT ROWID
            """,
            "INSERT INTO __patina_members SELECT * FROM __patina_contacts", "DROP TABLE __patina_contacts",
            "UPDATE __patina_meta SET value = 5 WHERE key = 'format'",
        ] { try store.connection.execute(statement) }
        try store.connection.makeGuards("__patina_members")
        store.close()
        let reading = try Connection(.file(path), readOnly: true, userStatementLimit: 4)
        try DatabaseFormat.bridge(reading)
        #expect(try reading.integer("SELECT count(*) FROM __patina_members WHERE state = 'alive'") == 0)
        reading.close()
        let again = try Store(.file(path), options: StoreOptions())
        defer { again.close() }
        #expect(try again.members() == [known])
        #expect(try again.rows(Self.columns).isEmpty)
        try again.show(MemberChanges(rows: [Self.row(1)]))
        #expect(try again.rows("SELECT count(*) FROM __patina_members") == [[.integer(1)]])
    }
}
