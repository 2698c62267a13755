import CSQLite
import PatinaProtocol
import Testing

@testable import PatinaSQLite
@testable import PatinaStore

@Suite("Dates")
struct DateCallsTests {
    private static let time = "'2024-02-29 03:04:05.678'"

    private func rewritten(_ sql: String, version: Int32 = 3_040_001) throws -> String? {
        try DateRewriter(Array(sql.utf8), version: version).map { String(decoding: $0.text, as: UTF8.self) }
    }

    private func message(_ body: () throws -> Void) -> String {
        do {
            try body()
            return "no error"
        } catch { return "\(error)" }
    }

    private func pair(_ name: String, _ schema: String = "CREATE TABLE t (id INTEGER PRIMARY KEY, v)") throws -> (Store, StoreReader) {
        let store = try StoreHarness("dates-\(name)").store(schema: schema)
        return (store, try store.makeReader())
    }

    @Test(
        "dates: fractions of seconds, with every SQLite",
        arguments: [
            ("datetime(\(time), 'subsec')", "2024-02-29 03:04:05.678"),
            ("datetime(\(time), '+1 day', 'SubSecond')", "2024-03-01 03:04:05.678"),
            ("datetime(\(time), 'subsec', '+1 day')", "2024-03-01 03:04:05.678"), ("time(\(time), 'subsec')", "03:04:05.678"),
            ("date(\(time), 'subsec')", "2024-02-29"), ("unixepoch(\(time), 'subsec')", "1709175845.678"),
            ("typeof(unixepoch(\(time), 'subsec'))", "real"), ("strftime('%s', \(time), 'subsec')", "1709175845.678"),
            ("strftime('%H:%M', \(time), 'subsec')", "03:04"), ("length(datetime('now', 'subsec'))", "23"),
            ("length(datetime('subsec'))", "23"), ("julianday(\(time), 'subsec') = julianday(\(time))", "1"),
            ("datetime(unixepoch(\(time), 'subsec'), 'unixepoch', 'subsec')", "2024-02-29 03:04:05.678"),
            ("datetime(NULL, 'subsec') IS NULL", "1"), ("datetime('nonsense', 'subsec') IS NULL", "1"),
            ("datetime('2024-01-01', NULL) IS NULL", "1"), ("datetime('2024-01-01', 'start of year')", "2024-01-01 00:00:00"),
            ("(SELECT datetime(d, m) FROM (SELECT '2024-01-01' d, '+' || 3 || ' hours' m))", "2024-01-01 03:00:00"),
        ])
    func fractions(expression: String, expected: String) throws {
        let (store, reader) = try pair("fractions-\(expression)")
        defer { store.close() }
        defer { reader.close() }
        let cursor = try reader.prepare(Statement("SELECT \(expression)"))
        // As the client wrote it.
        #expect(cursor.columns == [expression])
        let found = try #require(try cursor.next()?.first)
        let text =
            switch found {
            case .text(let bytes): String(decoding: bytes, as: UTF8.self)
            case .real(let number): "\(number)"
            case .integer(let number): "\(number)"
            case .null, .blob: "\(found)"
            }
        #expect(text == expected)
        let results = try store.transact([Statement("INSERT INTO t (v) VALUES (\(expression)) RETURNING CAST(v AS TEXT)")]).results
        #expect(results[0].rows?.rows == [[.text(Array(expected.utf8))]])
    }

    @Test(
        "dates: an unknown modifier is an error that names it",
        arguments: ["'subsek'", "'+1 fortnight'", "''", "'+5days'", "5", "'weekday 9'", "'start of' || ' hour'"])
    func unknown(modifier: String) throws {
        let (store, reader) = try pair("unknown-\(modifier)")
        defer { store.close() }
        defer { reader.close() }
        let found = [
            message { _ = try reader.prepare(Statement("SELECT datetime('now', \(modifier))")).next() },
            message { _ = try store.transact([Statement("INSERT INTO t (v) VALUES (date('now', 'utc', \(modifier)))")]) },
        ]
        for found in found { #expect(found.contains("does not support the date modifier '"), "\(found)") }
        let parameter = Statement("SELECT time('now', ?)", .positional([.text(Array("nonsense".utf8))]))
        #expect(message { _ = try reader.prepare(parameter).next() }.contains("does not support the date modifier 'nonsense'"))
    }

    @Test("dates: modifiers that are parameters")
    func parameters() throws {
        let (store, reader) = try pair("parameters")
        defer { store.close() }
        defer { reader.close() }
        let sql = """
            SELECT datetime(?2, ?1), time(?2, '+1 hour', ?1), unixepoch(?2, ?1), date(?2, ?1), datetime(?2, 'subsec', ?3), datetime(?2, ?3),
                datetime(datetime(?2, ?1), ?3), typeof(unixepoch(?2, ?3))
            """
        let time = Value.text(Array("2024-02-29 03:04:05.678".utf8))
        let values = [.text(Array("subsec".utf8)), time, .text(Array("+1 day".utf8))]
        let row = try #require(try reader.prepare(Statement(sql, .positional(values))).next())
        let text = row.map { value in if case .text(let bytes) = value { String(decoding: bytes, as: UTF8.self) } else { "\(value)" } }
        #expect(
            text == [
                "2024-02-29 03:04:05.678", "04:04:05.678", "\(Value.real(1_709_175_845.678))", "2024-02-29", "2024-03-01 03:04:05.678",
                "2024-03-01 03:04:05", "2024-03-01 03:04:05", "integer",
            ])
    }

    @Test("dates: every modifier of this SQLite is known")
    func known() throws {
        let connection = try Connection.scratch()
        defer { connection.close() }
        for modifier in [
            "auto", "+1 day", "-2.5 hours", "3 Minutes", "1e2 seconds", "+1  months", "-1 year", "+01:30", "-01:30:15.5", "12:00",
            "weekday 0",
            "start of month", "START OF YEAR", "start of day", "localtime", "utc", "subsec", "subsecond", "ceiling", "floor", "+0001-02-03",
            "-0001-02-03 04:05", "nonsense", "+1 week", "weekday", "start of hour", "1:30", "+", "", "day", " +1 day", "+1 day ",
        ] {
            let statement = try connection.statement("SELECT datetime('2024-01-01', ?1) IS NOT NULL")
            defer { statement.clear() }
            try statement.bind(1, text: modifier)
            _ = try statement.step()
            #expect(DateModifiers().know(modifier) == (statement.integer(0) == 1), "'\(modifier)'")
        }
    }

    @Test("dates: parts of formats that this SQLite lacks are written by others, or refused by name, never NULL")
    func formats() throws {
        let connection = try Connection.scratch()
        defer { connection.close() }
        for letter in "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ%" {
            let isKnown = try connection.integer("SELECT strftime('%\(letter)', '2024-01-01') IS NOT NULL") == 1
            #expect((DateFormats.part(letter, sqlite3_libversion_number()) == "%\(letter)") == isKnown, "%\(letter)")
        }
        #expect(
            try rewritten("SELECT strftime('%F it''s %%F %T', 'now')", version: 3_040_001)
                == "SELECT strftime(/*0*/'%Y-%m-%d it''s %%F %H:%M:%S', 'now')")
        #expect(try rewritten("SELECT strftime('%F %e %U', 'now')", version: 3_046_001) == nil)
        #expect(message { _ = try rewritten("SELECT strftime('%e')", version: 3_040_001) }.contains("does not support '%e'"))
        let (store, reader) = try pair("formats", "CREATE TABLE t (id TEXT PRIMARY KEY NOT NULL, v TEXT NOT NULL DEFAULT '1970-01-01')")
        defer { store.close() }
        defer { reader.close() }
        try store.run("INSERT OR REPLACE INTO t VALUES ('a', strftime('%F %T', '2024-02-03 04:05:06'))")
        #expect(try store.text("SELECT v FROM t") == ["2024-02-03 04:05:06"])
    }

    @Test(
        "dates: what is no call of a date function stays as it is",
        arguments: [
            "INSERT INTO date (a, b) VALUES ('subsec', 'x')", "INSERT INTO main.time(a, 'subsec') SELECT 1, 2",
            "WITH date (a, b) AS (SELECT 1, 'subsec') SELECT a FROM date", "SELECT 'datetime(''now'', ''x'')' || count(*)",
            "SELECT datetime('now')",
            "SELECT date(a) IN ('subsec', 'x')", "SELECT update_time, (1) -- datetime('now', 'x')", "SELECT date((('now', 'subsec'",
        ])
    func unchanged(sql: String) throws { #expect(try rewritten(sql) == nil) }

    @Test("dates: newer SQLites are asked as they are")
    func newer() throws {
        #expect(try rewritten("SELECT datetime('now', 'subsec')", version: 3_046_001) == nil)
        #expect(message { _ = try rewritten("SELECT datetime('now', 'subsek')", version: 3_046_001) } != "no error")
    }

    @Test("dates: calls within calls, quoted names and comments")
    func nested() throws {
        #expect(
            try rewritten("SELECT \"DateTime\" ( unixepoch('now','subsec') /* , */ , ?1, 'subsec' ), 1")
                == "SELECT patina_date_result(/*0*/1, strftime ( '%Y-%m-%d %H:%M:%f', round((julianday('now') - 2440587.5) * 86400.0, 3) "
                + "/* , */ , patina_date_modifier(?1, 1) )), 1"
        )
    }

    @Test("dates: defaults with fractions of seconds")
    func defaults() throws {
        let schema = """
            CREATE TABLE t (id TEXT PRIMARY KEY NOT NULL, v, at TIMESTAMP NOT NULL DEFAULT (datetime('now', 'subsec')),
                number REAL DEFAULT (unixepoch('subsec')))
            """
        let (store, reader) = try pair("defaults", schema)
        defer { store.close() }
        defer { reader.close() }
        try store.run("INSERT INTO t (id) VALUES ('a')")
        #expect(try store.text("SELECT length(at), typeof(number), number > 1 FROM t") == ["23|real|1"])
        // The same files again change nothing.
        let again = try store.applySchema([SchemaFile(path: "schema.sql", text: schema)])
        #expect(again.changedColumns == [] && again.changedTables == [])
    }

    @Test(
        "dates: a schema with an unknown modifier is refused, wherever it appears",
        arguments: [
            "at TEXT DEFAULT (datetime('now', '+1 dya'))", "at TEXT DEFAULT (strftime('%Y', 'now', 'start of weak'))",
            "at TEXT CHECK (date(at, '+1 dya') > '2000')", "at TEXT AS (date(v, '+1 dya'))",
        ])
    func unknownInSchema(column: String) throws {
        let (store, reader) = try pair("unknown-\(column.filter(\.isLetter))", "CREATE TABLE o (id INTEGER PRIMARY KEY)")
        defer { store.close() }
        defer { reader.close() }
        func apply(_ column: String) throws {
            _ = try store.applySchema([SchemaFile(path: "t.sql", text: "CREATE TABLE t (id INTEGER PRIMARY KEY, v, \(column))")])
        }
        #expect(message { try apply(column) }.contains("does not support the date modifier"))
        try apply(column.replacing("dya", with: "day").replacing("weak", with: "month"))
    }

    @Test("dates: an index or a generated column cannot ask for the present time")
    func present() throws {
        let (store, reader) = try pair("present", "CREATE TABLE t (id INTEGER PRIMARY KEY, v, d AS (datetime(v, '+1 day')) STORED)")
        defer { store.close() }
        defer { reader.close() }
        try store.run("INSERT INTO t (id, v) VALUES (1, '2024-01-01')")
        #expect(try store.text("SELECT d FROM t") == ["2024-01-02 00:00:00"])
        #expect(message { try store.run("INSERT INTO t (id, v) VALUES (2, 'now')") }.contains("non-deterministic use of datetime()"))
    }

    @Test("dates: a subscription has fractions of seconds")
    func followed() throws {
        let (store, reader) = try pair("followed")
        defer { store.close() }
        defer { reader.close() }
        let following = try store.readers().makeEvaluation()
        defer { following.close() }
        _ = try following.tables()
        let query = try following.examine(Statement("SELECT id, datetime(v, 'subsec') FROM t"))
        #expect(query.columns == ["id", "datetime(v, 'subsec')"])
        // What is stored is recompiled after each start.
        #expect(query.text == "SELECT id, datetime(v, 'subsec') FROM t" && query.expanded == query.text)
        _ = try following.compile(query.text)
    }

    @Test(
        "dates: formats that are no literals have the same parts, or say which one is missing",
        arguments: ["?1", "\"%F %T\"", "(SELECT f FROM (SELECT '%F %T' f))", "'%F' || ' %T'"])
    func computedFormats(format: String) throws {
        let (store, reader) = try pair("computed-\(format)")
        defer { store.close() }
        defer { reader.close() }
        let call = "strftime(\(format), '2024-02-03 04:05:06')"
        func text(_ text: String) -> Value { .text(Array(text.utf8)) }
        let parameters: Statement.Parameters = format == "?1" ? .positional([text("%F %T")]) : .none
        let cursor = try reader.prepare(Statement("SELECT \(call)", parameters))
        #expect(cursor.columns == [call])
        #expect(try cursor.next() == [text("2024-02-03 04:05:06")])
        _ = try store.transact([Statement("INSERT INTO t (v) VALUES (\(call))", parameters)])
        #expect(try store.text("SELECT v FROM t") == ["2024-02-03 04:05:06"])
        let unknown = Statement("SELECT strftime(?1, 'now')", .positional([text("%Y %E")]))
        #expect(message { _ = try reader.prepare(unknown).next() }.contains("does not support '%E'"))
        let long = Statement("SELECT strftime(replace(hex(zeroblob(1000000)), '00', '%J'), 'now')")
        #expect(message { _ = try reader.prepare(long).next() }.contains("has 2000000 bytes"))
        let absent = Statement("SELECT strftime(?1, 'now'), strftime(NULL, 'now')", .positional([.null]))
        #expect(try reader.prepare(absent).next() == [.null, .null])
    }
}
