import CSQLite
import PatinaProtocol
import RandomCases
import Testing

@testable import PatinaSQLite
@testable import PatinaStore

/// Budgets need a process of their own: `scripts/e2e/hostile_sql.py` tests them.
@Suite("Hostile SQL")
struct HostileSQLTests {
    private static let table = "CREATE TABLE t (id INTEGER PRIMARY KEY NOT NULL, v TEXT NOT NULL DEFAULT '{}'"

    private func message(_ body: () throws -> Void) -> String {
        do {
            try body()
            return "no error"
        } catch { return "\(error)" }
    }

    /// On a connection for which no guards were requested.
    private func answer(_ expression: String, _ value: Value) throws -> String {
        let connection = try Connection.scratch()
        defer { connection.close() }
        do {
            let statement = try connection.prepareUncached("SELECT \(expression)")
            try statement.bind(1, value)
            return try statement.step() ? text(of: statement.value(0)) : "no row"
        } catch { return "\(error)" }
    }

    @Test(
        "hostile SQL: a container as a label is malformed JSON at every entrance of the parser",
        arguments: [
            "json(?1)", "json_remove(?1)", "json_set(?1)", "json_insert(?1)", "json_replace(?1)", "json_type(?1)", "json_array_length(?1)",
            "json_extract(?1, '$.a')", "?1 -> '$'", "?1 ->> 'a'", "json_patch(?1, '{}')", "json_patch('{}', ?1)", "json(CAST(?1 AS BLOB))",
            "json_group_array(json(?1))", "jsonb_set(?1)", "json_pretty(?1)", "count(*) FROM json_each(?1)", "count(*) FROM json_tree(?1)",
        ])
    func containerLabels(expression: String) throws {
        for document in [#"{["a"]:1}"#, #"[1,{"x":"\\",{"a":"b"} :2}]"#] {
            #expect(try answer(expression, .text(document)).contains("malformed JSON"))
        }
        #expect(try !answer(expression, .text(#"{"a":"[::1]:80"}"#)).contains("malformed JSON"))
    }

    @Test("hostile SQL: a container as a label is not valid, and is plain text where a function takes a value")
    func validity() throws {
        let document = Value.text(#"{["a"]:1}"#)
        #expect(try answer("json_valid(?1) || json_valid(CAST(?1 AS BLOB)) || json_valid('{\"a\":\"]:\"}')", document) == "001")
        #expect(try answer("json_quote(?1) || json_array(?1)", document) == #""{[\"a\"]:1}"["{[\"a\"]:1}"]"#)
    }

    @Test(
        "hostile SQL: a row with a container as a label is refused from a client, and held from a peer",
        arguments: ["); CREATE INDEX i ON t (json(v))", ", g AS (json(v)) STORED)", ", g AS (json_remove(v))); CREATE INDEX i ON t (g)"])
    func rows(rest: String) throws {
        let harness = StoreHarness("hostile-rows-\(rest)")
        let (node, peer) = (try harness.store(1, schema: Self.table + rest), try harness.store(2, schema: Self.table + ")"))
        defer { for one in [node, peer] { one.close() } }
        let insert = #"INSERT INTO t (id, v) VALUES (1, '{"a":"b","c":"d"}'), (2, '{["a"]:1}')"#
        #expect(message { try node.run(insert) }.contains("malformed JSON"))
        node.take(try peer.run(insert).chunks)
        #expect(try node.text("SELECT v FROM t WHERE id = 2") == ["{}"])
        let served = try node.serve([.sequences(peer.actor, version: 1, IntervalSet(0...100))]).chunks
        let third = try harness.store(3, schema: Self.table + ")")
        defer { third.close() }
        third.take(served)
        #expect(try third.text("SELECT v FROM t WHERE id = 2") == [#"{["a"]:1}"#])
        node.take(try peer.run("DELETE FROM t WHERE id = 2").chunks)
        #expect(try node.text("SELECT id FROM t") == ["1"])
        try node.expectSound()
    }

    @Test("hostile SQL: a path that creates containers has at most 1,000 steps", arguments: ["json_set", "json_insert", "jsonb_set"])
    func paths(function: String) throws {
        for document in ["'{}'", "jsonb('{}')"] {
            let expression = "typeof(\(function)(\(document), '$.b', 1, ?1, 1))"
            #expect(["text", "blob"].contains(try answer(expression, .text("$" + String(repeating: ".a", count: 999)))))
            for (step, count) in [(".a", 1_001), (".a", 200_000), ("[0]", 200_000)] {
                #expect(try answer(expression, .text("$.a" + String(repeating: step, count: count))).contains("JSON path too deep"))
            }
        }
    }

    @Test(
        "hostile SQL: JSONB that is nested too deep is an error",
        arguments: ["json(?1)", "?1 -> '$'", "json_array(?1)", "json_pretty(?1)", "json_group_array(?1)", "json_patch('{}', ?1)"])
    func deepJSONB(expression: String) throws {
        let levels = 200_000
        var bytes = [UInt8](repeating: 0xEB, count: 5 * levels)
        bytes.withUnsafeMutableBytes {
            for level in 0..<levels {
                $0.storeBytes(of: UInt32(5 * (levels - 1 - level)).bigEndian, toByteOffset: 5 * level + 1, as: UInt32.self)
            }
        }
        let said = try answer(expression, .blob(bytes))
        #expect(said.contains("too deep") || said.contains("malformed JSON"))
    }

    @Test(
        "hostile SQL: a text that is too long for printf makes the same index entry in a merge as for a client",
        .enabled(if: sqlite3_libversion_number() < 3_053_004, "only for SQLite before 3.53.4"))
    func longFormat() throws {
        let harness = StoreHarness("hostile-format")
        let node = try harness.store(1, schema: Self.table + "); CREATE INDEX i ON t (length(printf(v, 1)))")
        let peer = try harness.store(2, schema: Self.table + ")")
        defer { for one in [node, peer] { one.close() } }
        node.take(try peer.run("INSERT INTO t VALUES (1, '%300000000d')").chunks)
        #expect(try node.run("DELETE FROM t WHERE id = 1").results[0].rowsAffected == 1)
        try node.expectSound()
    }

    @Test("hostile SQL: concat_ws keeps empty texts with every SQLite")
    func concatenation() throws { #expect(try answer("concat_ws(',', 'a', ?1, 'b')", .text("")) == "a,,b") }

    @Test("hostile SQL: an error does not quote a huge argument in full")
    func longMessage() throws {
        let said = try answer("json_extract('{}', hex(zeroblob(?1)))", .integer(1_000_000))
        #expect(said.contains("JSON path") && said.utf8.count < 2 * Connection.longestMessage)
    }

    @Test(
        "hostile SQL: clients cannot call helper functions",
        arguments: [
            "patina_date_result(0, 1e19)", "\"PATINA_Date_Format\"('%s')", "[patina_date_modifier] -- \n ('auto')", "patina_json_text(1)",
            "patina_json_valid('1', 1)", "patina_date_floor('', 1)", "patina_date_part('', 1)", "__patina_new_key(1)",
            "date(0, patina_date_modifier('auto'))", "patina_json_text if(1, 2)",
        ])
    func helpers(call: String) throws {
        let store = try StoreHarness("hostile-helpers-\(call)").store(schema: Self.table + ")")
        defer { store.close() }
        let (reader, evaluation) = (try store.makeReader(), try store.readers().makeEvaluation())
        defer { reader.close() }
        defer { evaluation.close() }
        let query = Statement("SELECT \(call) FROM t")
        let said = [
            message { _ = try reader.prepare(query) }, message { _ = try store.transact([query]) },
            message { _ = try evaluation.examine(query) },
            message { _ = try store.applySchema([SchemaFile(path: "s.sql", text: "\(Self.table), w DEFAULT (\(call)))")]) },
        ]
        for text in said { #expect(text.contains("is not allowed: it is internal")) }
        #expect(try store.run("SELECT 'patina_date_result(0, 1)' -- patina_json_text(1)").results.count == 1)
    }

    @Test("hostile SQL: a rewritten call does not hide a function that schemas may not call")
    func hiddenCall() throws {
        let store = try StoreHarness("hostile-hidden").store()
        defer { store.close() }
        let schema = SchemaFile(path: "s.sql", text: "\(Self.table), w DEFAULT (rtreedepth if(1, x'0001')))")
        #expect(throws: StoreError.self) { try store.applySchema([schema]) }
    }

    @Test("hostile SQL: a stored schema keeps the helper functions that it was rewritten with")
    func rewrittenSchema() throws {
        let schema = Self.table + " CHECK (json_valid(v, 1)), g AS (date(v ->> 'day', '+1 month', 'floor'))); CREATE INDEX i ON t (g)"
        let store = try StoreHarness("hostile-rewritten").store(schema: schema)
        defer { store.close() }
        let stored = try store.text("SELECT sql FROM sqlite_schema WHERE name = 't'")[0]
        #expect(stored.contains(CalendarFunctions.floorFunction) == (sqlite3_libversion_number() < 3_046_000))
        try store.run(#"INSERT INTO t (id, v) VALUES (1, '{"day":"2024-01-31"}')"#)
        _ = try store.applySchema([SchemaFile(path: "schema.sql", text: schema.replacing(", g AS", with: ", w, g AS"))])
        #expect(try store.run("SELECT g FROM t").results[0].rows?.rows == [[.text("2024-02-29")]])
    }

    @Test("hostile SQL: lists and documents are not read further once the statement has to end")
    func timeout() throws {
        let store = try StoreHarness("hostile-timeout").store()
        defer { store.close() }
        let list = Value.text("[" + String(repeating: "1,", count: 20_000) + "1]")
        for sql in ["SELECT corro_json_contains('{}', ?1)", "SELECT value0 FROM unnest(?1)"] {
            let statement = try store.connection.prepareUncached(sql)
            try statement.bind(1, list)
            var looks = 0
            let isOver = {
                looks += 1
                return looks > 10
            }
            #expect(throws: StoreError.interrupted) { try store.interrupter.watching(until: isOver) { try statement.step() } }
        }
    }

    @Test("hostile SQL: a short run of the fuzzer calls every function and finds nothing")
    func fuzzed() throws {
        let fuzzer = try FunctionFuzzer(callsOfCase: 8)
        for seed in 0..<UInt64(fuzzer.caseCount) { try fuzzer.run(seed: seed) }
        #expect(fuzzer.counts.names == fuzzer.catalog.names)
        #expect(fuzzer.catalog.names.isSuperset(of: ["->>", "jsonb_set", "string_agg", "json_tree", "unnest", "pragma_table_info"]))
        #expect(fuzzer.counts.answered > fuzzer.counts.refused && fuzzer.counts.refused > 0 && fuzzer.counts.inSchemas > 500)
    }
}
