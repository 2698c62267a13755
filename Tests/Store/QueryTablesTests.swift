import Foundation
import PatinaProtocol
import Testing

@testable import PatinaStore

extension StoreReader {
    func rows(_ sql: String, _ parameters: [Value] = []) throws -> [[Value]] {
        let cursor = try prepare(Statement(sql, .positional(parameters)))
        var rows: [[Value]] = []
        while let row = try cursor.next() { rows.append(row) }
        return rows
    }

    /// Rows as text, for short expectations.
    func text(_ sql: String, _ parameters: [Value] = []) throws -> [String] {
        try rows(sql, parameters).map { $0.map(text(of:)).joined(separator: "|") }
    }

    /// The contents of `crsql_changes`, as `Store.clockedCells` reports them.
    func changes(_ condition: String = "1", _ parameters: [Value] = []) throws -> [ClockedCell] {
        let columns = "\"table\", lower(hex(pk)), cid, val, col_version, db_version, lower(hex(site_id)), cl, seq, ts"
        return try rows("SELECT \(columns) FROM crsql_changes WHERE \(condition)", parameters).map { row in
            let text = row.map(text(of:))
            return ClockedCell(
                table: text[0], key: text[1], column: text[2], value: row[3], columnVersion: try #require(UInt64(text[4])),
                version: try #require(UInt64(text[5])), site: text[6], causalLength: try #require(UInt64(text[7])),
                sequence: try #require(UInt64(text[8])), timestamp: text[9])
        }
    }
}

@Suite("Tables and functions that Corrosion's users know")
struct QueryTablesTests {
    private static let schema = """
        CREATE TABLE kv (id INTEGER NOT NULL PRIMARY KEY, v TEXT, w);
        CREATE TABLE pairs (a TEXT NOT NULL, b INTEGER NOT NULL, v, PRIMARY KEY (b, a)) WITHOUT ROWID;
        CREATE TABLE names (name TEXT NOT NULL PRIMARY KEY);
        CREATE INDEX kv_v ON kv (v);
        """

    private func withStore(_ name: String, unfolded: Int = 16_384, _ body: (StoreHarness, Store, StoreReader) throws -> Void) throws {
        let harness = StoreHarness("tables-\(name)")
        let store = try harness.store(schema: Self.schema, unfolded: unfolded)
        defer { store.close() }
        let reader = try store.makeReader()
        defer { reader.close() }
        try body(harness, store, reader)
    }

    private func message(_ body: () throws -> Void) -> String {
        do {
            try body()
            return "no error"
        } catch { return "\(error)" }
    }

    // MARK: Changes

    @Test("crsql_changes: cells and sentinels with their clocks, by version and sequence number", arguments: [16_384, 1])
    func changes(unfolded: Int) throws {
        try withStore("changes-\(unfolded)", unfolded: unfolded) { harness, store, reader in
            try store.run("INSERT INTO kv VALUES (977207297, 'a', 1)", "INSERT INTO names VALUES ('x')")
            try store.run("INSERT INTO pairs VALUES ('p', 1, 2.5)")
            try store.run("UPDATE kv SET v = 'b'", "DELETE FROM names")
            let columns = "\"table\", hex(pk), cid, val, col_version, db_version, cl, seq"
            #expect(
                try reader.text("SELECT \(columns) FROM crsql_changes") == [
                    "kv|01213A3F0001|w|1|1|1|1|1", "pairs|0209010B0170|v|2.5|1|2|1|0", "kv|01213A3F0001|v|b|2|3|1|0",
                    "names|010B0178|-1|NULL|2|3|2|1",
                ])
            #expect(try reader.changes().sorted() == store.clockedCells())
            #expect(try reader.text("SELECT DISTINCT typeof(pk), typeof(site_id), typeof(ts) FROM crsql_changes") == ["blob|blob|text"])
        }
    }

    @Test("crsql_changes: conditions find the same as a look at everything")
    func conditions() throws {
        try withStore("conditions") { harness, store, reader in
            let other = try harness.store(2, schema: Self.schema)
            defer { other.close() }
            for number in 1...20 {
                try store.run("INSERT INTO \(number % 2 == 0 ? "kv (id, v)" : "pairs (b, a)") VALUES (\(number), 'x')")
                store.take(try other.run("INSERT INTO kv VALUES (\(100 + number), 'y', \(number))").chunks)
            }
            let all = try reader.changes()
            #expect(try all.sorted() == store.clockedCells())
            let site = Value.blob(store.actor.bytes)
            let cases: [(String, [Value], (ClockedCell) -> Bool)] = [
                ("db_version > ?", [.integer(17)], { $0.version > 17 }), ("db_version >= ?", [.integer(17)], { $0.version >= 17 }),
                ("db_version < ?", [.integer(3)], { $0.version < 3 }), ("db_version <= 3.5", [], { $0.version <= 3 }),
                ("db_version = ? AND site_id = ?", [.integer(5), site], { $0.version == 5 && $0.site == store.actor.hexadecimal }),
                ("db_version BETWEEN 4 AND 6", [], { (4...6).contains($0.version) }),
                ("db_version IN (3, 9)", [], { [3, 9].contains($0.version) }),
                ("site_id = crsql_site_id()", [], { $0.site == store.actor.hexadecimal }),
                ("site_id IS NOT ?", [site], { $0.site != store.actor.hexadecimal }),
                ("\"table\" = 'pairs'", [], { $0.table == "pairs" }), ("\"table\" = 'KV'", [], { _ in false }),
                ("\"table\" = 'kv' AND db_version > 18 AND cid = 'v'", [], { $0.table == "kv" && $0.version > 18 && $0.column == "v" }),
                ("db_version > 9223372036854775807", [], { _ in false }), ("db_version < -9223372036854775808", [], { _ in false }),
                ("db_version > NULL", [], { _ in false }), ("site_id = 'x'", [], { _ in false }), ("site_id = x'00'", [], { _ in false }),
            ]
            for (condition, parameters, isWanted) in cases {
                #expect(try reader.changes(condition, parameters).sorted() == all.filter(isWanted).sorted(), "\(condition)")
            }
        }
    }

    @Test("crsql_changes: a query sees one moment, and two looks at once do not disturb each other")
    func oneMoment() throws {
        try withStore("moment") { _, store, reader in
            for number in 1...5 { try store.run("INSERT INTO kv (id) VALUES (\(number))") }
            let cursor = try reader.prepare(Statement("SELECT db_version FROM crsql_changes WHERE cid = 'v'"))
            #expect(try cursor.next() == [.integer(1)])
            // In memory a reader would hold the writer up; within the query nothing changes either way.
            cursor.finish()
            #expect(
                try reader.rows(
                    """
                    SELECT count(*) FROM crsql_changes AS a JOIN crsql_changes AS b ON a.db_version = b.db_version AND a.cid = b.cid
                    JOIN kv__crsql_pks AS p ON p.id = a.db_version
                    """) == [[.integer(10)]])
        }
    }

    @Test("crsql_changes: a large version comes in parts")
    func largeVersion() throws {
        try withStore("large") { _, store, reader in
            try store.run(
                "INSERT INTO kv (id, v) SELECT value, printf('%0500d', value) FROM generate_series(1, 3000)",
                "DELETE FROM kv WHERE id % 3 = 0")
            #expect(
                try reader.rows("SELECT count(*), count(DISTINCT seq), min(cl), max(cl) FROM crsql_changes") == [
                    [.integer(5_000), .integer(5_000), .integer(1), .integer(2)]
                ])
            let sequences = try reader.rows("SELECT seq FROM crsql_changes").compactMap {
                if case .integer(let number) = $0[0] { number } else { nil }
            }
            #expect(sequences == sequences.sorted())
        }
    }

    // MARK: Progress

    @Test("progress: own versions count at once, and what lost against others too")
    func versions() throws {
        try withStore("versions") { harness, store, reader in
            #expect(try reader.text("SELECT * FROM crsql_db_versions") == [])
            #expect(try reader.text("SELECT crsql_db_version()") == ["0"])
            let other = try harness.store(2, schema: Self.schema)
            defer { other.close() }
            store.take(try other.run("INSERT INTO names VALUES ('x')").chunks)
            let lost = try other.run("INSERT INTO kv VALUES (1, 'a', 1)")
            for version in 1...3 {
                try store.run("INSERT OR REPLACE INTO kv VALUES (1, 'b', \(version))")
                #expect(try reader.text("SELECT * FROM crsql_db_versions").first == "x\(store.actor.hexadecimal)|\(version)")
                #expect(try reader.text("SELECT crsql_db_version()") == ["\(version)"])
            }
            store.take(lost.chunks)
            #expect(!store.replica.unwritten.postponed.isEmpty, "the case is about a version that is not written yet")
            let versions = ["x\(store.actor.hexadecimal)|3", "x\(other.actor.hexadecimal)|2"]
            #expect(try reader.text("SELECT * FROM crsql_db_versions") == versions)
            try store.writePostponedRanges()
            #expect(try reader.text("SELECT * FROM crsql_db_versions") == versions)
            #expect(try reader.text("SELECT db_version FROM crsql_db_versions WHERE site_id = ?", [.blob(other.actor.bytes)]) == ["2"])
            #expect(
                try reader.text("SELECT site_id, ordinal FROM crsql_site_id") == [
                    "x\(store.actor.hexadecimal)|0", "x\(other.actor.hexadecimal)|1",
                ])
            #expect(try reader.text("SELECT crsql_site_id()") == ["x\(store.actor.hexadecimal)"])
        }
    }

    @Test("progress: missing versions are gaps, those in part are listed with what has come of them")
    func gaps() throws {
        let harness = StoreHarness("tables-gaps")
        let (store, other) = (try harness.store(schema: Self.schema), try harness.store(2, schema: Self.schema, chunkBytes: 60))
        defer { store.close() }
        defer { other.close() }
        let reader = try store.makeReader()
        defer { reader.close() }
        var versions: [[Chunk]] = []
        for number in 1...6 {
            versions.append(
                try other.run("INSERT INTO kv VALUES (\(10 * number), 'text text text', 1), (\(10 * number + 1), 'text text text', 2)")
                    .chunks)
        }
        try #require(versions[5].count > 1)
        store.take(versions[0] + versions[3] + [versions[5][0]])
        let actor = "x\(other.actor.hexadecimal)"
        #expect(try reader.text("SELECT * FROM __corro_bookkeeping_gaps") == ["\(actor)|2|3", "\(actor)|5|5"])
        #expect(try reader.text("SELECT db_version FROM crsql_db_versions WHERE site_id = ?", [.blob(other.actor.bytes)]) == ["4"])
        let first = versions[5][0]
        #expect(
            try reader.text("SELECT * FROM __corro_seq_bookkeeping") == [
                "\(actor)|6|0|\(first.id.sequences.upperBound)|\(first.id.lastSequence)|\(first.timestamp.ntp64)"
            ])
        #expect(
            try reader.text("SELECT \"table\", hex(pk), cid, val, col_version, db_version, seq, cl, ts FROM __corro_buffered_changes").first
                == "kv|01093C|v|text text text|1|6|0|1|\(first.timestamp.ntp64)")
        store.take(versions.flatMap { $0 })
        for table in ["__corro_bookkeeping_gaps", "__corro_seq_bookkeeping", "__corro_buffered_changes"] {
            #expect(try reader.text("SELECT * FROM \(table)") == [], "\(table)")
        }
    }

    // MARK: Keys

    @Test("keys: those of deleted rows stay, and the schema may change", arguments: [16_384, 1])
    func keys(unfolded: Int) throws {
        try withStore("keys-\(unfolded)", unfolded: unfolded) { _, store, reader in
            try store.run("INSERT INTO names VALUES ('a'), ('b'), ('c')", "INSERT INTO pairs VALUES ('x', 1, 0), ('y', 2, 0)")
            #expect(try reader.text("SELECT name FROM names__crsql_pks ORDER BY 1") == ["a", "b", "c"])
            try store.run("DELETE FROM names WHERE name <> 'a'", "DELETE FROM pairs WHERE b = 2")
            #expect(try reader.text("SELECT name FROM names__crsql_pks ORDER BY 1") == ["a", "b", "c"])
            #expect(
                try reader.text(
                    """
                    SELECT name FROM names__crsql_pks WHERE name IN ('a', 'b', 'z') AND NOT EXISTS
                        (SELECT 1 FROM names WHERE names.name = names__crsql_pks.name)
                    """) == ["b"])
            #expect(try reader.text("SELECT EXISTS (SELECT 1 FROM names__crsql_pks WHERE name != 'a')") == ["1"])
            #expect(try reader.text("SELECT b, a FROM pairs__crsql_pks ORDER BY 1") == ["1|x", "2|y"])
            #expect(try reader.text("SELECT b, a FROM pairs__crsql_pks WHERE a = 'y' AND b = 2") == ["2|y"])
            #expect(try reader.text("SELECT b, a FROM pairs__crsql_pks WHERE a = 'y' AND b = 2.0") == ["2|y"])
            #expect(try reader.text("SELECT count(DISTINCT __crsql_key) FROM names__crsql_pks") == ["3"])
            _ = try store.applySchema([
                SchemaFile(path: "schema.sql", text: Self.schema + "CREATE TABLE late (id TEXT NOT NULL PRIMARY KEY);")
            ])
            #expect(try reader.text("SELECT * FROM late__crsql_pks") == [])
            #expect(try reader.text("SELECT name FROM names__crsql_pks ORDER BY 1") == ["a", "b", "c"])
            #expect(message { _ = try reader.prepare(Statement("SELECT * FROM nope__crsql_pks")) } == "no such table: nope__crsql_pks")
        }
    }

    // MARK: State

    @Test("state: what the tables about the node have")
    func state() throws {
        try withStore("state") { harness, store, reader in
            let address = try #require(Address("10.0.0.2:8787"))
            let members = [
                MemberRecord(actor: store.actor, address: try #require(Address("10.0.0.1:8787")), generation: 1),
                MemberRecord(actor: harness.actor(2), address: address, generation: 7),
            ]
            let rows = members.map { MemberChanges.Row(record: $0, state: .alive, attributes: MemberAttributes(), roundTripClass: nil) }
            try store.show(MemberChanges(rows: rows))
            #expect(
                try reader.text("SELECT actor_id, address, rtt_min, updated_at FROM __corro_members") == [
                    "x\(harness.actor(2).hexadecimal)|10.0.0.2:8787|NULL|1"
                ])
            #expect(
                try reader.text("SELECT foca_state FROM __corro_members") == [
                    #"{"id":{"id":"02000000-0000-4000-8000-000000000000","addr":"10.0.0.2:8787","ts":7,"cluster_id":0,"member_id":null},"#
                        + #""incarnation":0,"state":"Alive"}"#
                ])
            #expect(try reader.text("SELECT * FROM __corro_state") == ["schema_version|2"])
            #expect(
                try reader.text("SELECT tbl_name, type, name, source FROM __corro_schema") == [
                    "kv|index|kv_v|api", "kv|table|kv|api", "names|table|names|api", "pairs|table|pairs|api",
                ])
            #expect(try reader.text("SELECT sql FROM __corro_schema WHERE name = 'kv_v'") == ["CREATE INDEX kv_v ON kv (v)"])
            #expect(try reader.text("SELECT key FROM crsql_master") == ["crsqlite_version", "config.merge-equal-values"])
            #expect(try reader.text("SELECT * FROM crsql_tracked_peers") == [])
        }
    }

    @Test(
        "reserved names: transactions cannot write the tables, and the error says why",
        arguments: [
            "INSERT OR REPLACE INTO __corro_state (key, value) VALUES ('a', 1)", "DELETE FROM crsql_changes",
            "UPDATE crsql_db_versions SET db_version = 9", "INSERT INTO kv (id) SELECT db_version FROM crsql_db_versions",
            "DELETE FROM kv__crsql_pks", "DELETE FROM main.kv__crsql_clock",
        ])
    func reserved(statement: String) throws {
        try withStore("reserved-\(statement)") { _, store, reader in
            #expect(
                message { try store.run(statement) }.hasSuffix(
                    "is not available in transactions: read it with a query"))
            #expect(message { _ = try reader.prepare(Statement(statement)) } != "no error")
        }
    }

    @Test(
        "reserved names: schema files cannot declare them", arguments: ["__corro_state", "crsql_changes", "kv__crsql_pks", "CRSQL_master"])
    func undeclared(name: String) throws {
        try withStore("undeclared-\(name)") { _, store, _ in
            let text = Self.schema + "CREATE TABLE \(name) (id TEXT NOT NULL PRIMARY KEY);"
            #expect(message { _ = try store.applySchema([SchemaFile(path: "schema.sql", text: text)]) }.contains("are reserved"))
        }
    }

    // MARK: Functions

    @Test(
        "corro_json_contains: members of objects, and everything else as it is",
        arguments: [
            (#"{"a":1}"#, #"{"a":1,"b":2}"#, "1"), (#"{"a":2}"#, #"{"a":1}"#, "0"), ("{}", "{}", "1"), ("{}", #"{"a":1}"#, "1"),
            (#"{"a":1}"#, "{}", "0"), (#"{"m":{"a":1}}"#, #"{"m":{"b":2,"a":1},"n":0}"#, "1"), (#"{"m":{}}"#, #"{"m":[]}"#, "0"),
            ("[1,2]", "[1,2]", "1"), ("[1]", "[1,2]", "0"), (#"[{"a":1}]"#, #"[{"a":1,"b":2}]"#, "0"),
            (#"[{"a":1,"b":2}]"#, #"[{"b":2,"a":1}]"#, "1"), ("1", "1.0", "0"), ("null", "null", "1"), (#""x""#, #""x""#, "1"),
            (#"{"a":1,"a":2}"#, #"{"a":2}"#, "1"), (#"{"a":null}"#, "{}", "0"),
        ])
    func jsonContains(selector: String, object: String, expected: String) throws {
        try withStore("json-\(selector)-\(object)") { (_, _, reader) throws in
            #expect(try reader.text("SELECT corro_json_contains(?, ?)", [.text(selector), .text(object)]) == [expected])
        }
    }

    @Test("corro_json_contains: in transactions too, NULL for NULL, and an error for what is no JSON")
    func jsonErrors() throws {
        try withStore("json-errors") { _, store, reader in
            try store.run(#"INSERT INTO kv VALUES (1, '{"a":1,"b":2}', 1), (2, '{"a":2}', 1), (3, NULL, 1)"#)
            try store.run(#"UPDATE kv SET w = 5 WHERE corro_json_contains('{"a":1}', v)"#)
            #expect(try reader.text("SELECT id, w FROM kv") == ["1|5", "2|1", "3|1"])
            #expect(try reader.text("SELECT corro_json_contains(NULL, '{}'), corro_json_contains('{}', NULL)") == ["NULL|NULL"])
            #expect(
                message { _ = try reader.rows("SELECT corro_json_contains('{', '{}')") }.hasPrefix(
                    "the selector of corro_json_contains(selector, object) is not valid JSON: "))
            #expect(
                message { _ = try reader.rows("SELECT corro_json_contains('{}', 5)") }
                    == "the object of corro_json_contains(selector, object) has to be JSON as text")
        }
    }

    @Test(
        "generate_series: whole numbers up and down",
        arguments: [
            ("(1, 5)", "1 2 3 4 5"), ("(0, 10, 5)", "0 5 10"), ("(5, 1)", ""), ("(3, 4, 0)", "3 4"), ("(10, 1, -3)", "10 7 4 1"),
            ("(1, 9, -3)", "7 4 1"), ("(1, NULL)", ""), ("(NULL, 3)", ""), ("(4294967294)", "4294967294 4294967295"), ("('2', 3.9)", "2 3"),
            ("(9223372036854775806, 9223372036854775807)", "9223372036854775806 9223372036854775807"),
            ("(-9223372036854775807, -9223372036854775808, -1)", "-9223372036854775807 -9223372036854775808"),
            ("(-9223372036854775808, 9223372036854775807, 9223372036854775807)", "-9223372036854775808 -1 9223372036854775806"),
            ("(-9223372036854775808, 9223372036854775807, -9223372036854775808)", "0 -9223372036854775808"),
            (" WHERE start = 2 AND stop = 3", "2 3"),
        ])
    func series(arguments: String, expected: String) throws {
        try withStore("series-\(arguments)") { (_, _, reader) throws in
            #expect(try reader.text("SELECT value FROM generate_series\(arguments)").joined(separator: " ") == expected)
        }
    }

    @Test("unnest: arrays side by side")
    func unnest() throws {
        try withStore("unnest") { _, store, reader in
            for name in ["unnest", "corro_unnest"] {
                #expect(
                    try reader.text("SELECT value0 FROM \(name)(?)", [.text("[1, 2.5, \"x\", true, null, [1], {\"a\":1}]")]) == [
                        "1", "2.5", "x", "1", "NULL", "[1]", "{\"a\":1}",
                    ])
                #expect(try reader.text("SELECT value0, value1 FROM \(name)('[1,2]', '[\"a\"]')") == ["1|a", "2|NULL"])
                #expect(try reader.text("SELECT value0 FROM \(name)('[]')") == [])
                #expect(try reader.rows("SELECT value0 FROM \(name)(?)", [.blob([1, 2])]) == [[.integer(1)], [.integer(2)]])
                #expect(
                    message { _ = try reader.rows("SELECT value0 FROM \(name)('[1]', '[')") }.hasPrefix(
                        "argument 2 of \(name)() is not valid JSON: "))
            }
            try store.run("INSERT INTO kv (id, v) VALUES (1, 'a'), (2, 'b'), (3, 'c')")
            #expect(try reader.text("SELECT v FROM kv WHERE id IN (SELECT value0 FROM unnest('[1,3]'))") == ["a", "c"])
            try store.run("INSERT INTO kv (id, v) SELECT value0, value1 FROM unnest('[7,8]', '[\"g\",\"h\"]')")
            #expect(try reader.text("SELECT v FROM kv WHERE id > 6") == ["g", "h"])
        }
    }

    @Test("pragma functions: those that read are there")
    func pragmas() throws {
        try withStore("pragmas") { (_, _, reader) throws in
            #expect(try reader.text("SELECT name FROM pragma_table_info('kv')") == ["id", "v", "w"])
            #expect(try reader.text("SELECT name FROM pragma_index_list('kv') WHERE name = 'kv_v'") == ["kv_v"])
            #expect(message { _ = try reader.rows("SELECT * FROM pragma_journal_mode('delete')") } != "no error")
        }
    }
}
