import CSQLite
import PatinaProtocol
import Testing

@testable import PatinaStore

@Suite("What statements may call")
struct AllowedSQLTests {
    /// `SELECT DISTINCT name FROM pragma_function_list`, and of `pragma_module_list`, in Debian 12 (SQLite 3.40.1).
    private static let functionsOfDebian12 = """
        -> ->> abs acos acosh asin asinh atan atan2 atanh avg bm25 ceil ceiling changes char coalesce cos cosh count cume_dist
        current_date current_time current_timestamp date datetime degrees dense_rank exp first_value floor format fts3_tokenizer fts5
        fts5_source_id glob group_concat hex highlight ifnull iif instr json json_array json_array_length json_extract
        json_group_array json_group_object json_insert json_object json_patch json_quote json_remove json_replace json_set json_type
        json_valid julianday lag last_insert_rowid last_value lead length like likelihood likely ln load_extension log log10 log2
        lower ltrim match matchinfo max min mod nth_value ntile nullif offsets optimize percent_rank pi pow power printf quote radians
        random randomblob rank replace round row_number rtreecheck rtreedepth rtreenode rtrim sign sin sinh snippet soundex
        sqlite_compileoption_get sqlite_compileoption_used sqlite_log sqlite_source_id sqlite_version sqrt strftime substr substring
        subtype sum tan tanh time total total_changes trim trunc typeof unicode unixepoch unlikely upper zeroblob
        """
    private static let modulesOfDebian12 = """
        dbstat fts3 fts3tokenize fts4 fts4aux fts5 fts5vocab json_each json_tree pragma_function_list pragma_module_list rtree
        rtree_i32 sqlite_stmt
        """
    /// What Debian 13 (SQLite 3.46.1) has besides.
    private static let functionsOfDebian13 = """
        concat concat_ws json_error_position json_pretty jsonb jsonb_array jsonb_extract jsonb_group_array jsonb_group_object
        jsonb_insert jsonb_object jsonb_patch jsonb_remove jsonb_replace jsonb_set octet_length string_agg timediff unhex
        """
    private static let modulesOfDebian13 = "sqlite_dbpage"

    private func names(_ text: String) -> [String] { text.split { $0 == " " || $0 == "\n" }.map(String.init) }

    private func list(_ sql: String) throws -> [String] {
        let connection = try Connection.scratch()
        defer { connection.close() }
        let statement = try connection.prepareUncached(sql)
        var names: [String] = []
        while try statement.step() { names.append(statement.text(0)) }
        return names
    }

    private func message(_ body: () throws -> Void) -> String {
        do {
            try body()
            return "no error"
        } catch { return "\(error)" }
    }

    @Test("allowed SQL: each function of SQLite is allowed, or refused for a reason")
    func functions() throws {
        // These are not SQLite's. The expression functions exist once any test in this process has provided them.
        let own = [Connection.guardFunction, ExpressionFunctions.raising, ExpressionFunctions.total]
        let here = try list("SELECT DISTINCT name FROM pragma_function_list").filter { !own.contains($0) }
        #expect(here.count > 100)
        for name in names(Self.functionsOfDebian12) + names(Self.functionsOfDebian13) + here {
            let isRefused = AllowedSQL.refusedFunctions[name] != nil
            #expect(AllowedSQL.functions.contains(name) != isRefused, "\(name)(): decide whether clients may call it")
        }
    }

    @Test("allowed SQL: each module of SQLite is kept, or taken away for a reason")
    func modules() throws {
        let here = try list("SELECT name FROM pragma_module_list")
        #expect(here.contains("fts5"))
        for name in names(Self.modulesOfDebian12) + names(Self.modulesOfDebian13) + here where !name.hasPrefix("pragma_") {
            let isRefused = AllowedSQL.refusedModules[name] != nil
            #expect(AllowedSQL.modules.contains(name) != isRefused, "\(name): decide whether clients may use it")
        }
    }

    private static let refused = [
        ("SELECT fts3_tokenizer('simple')", "fts3_tokenizer"),
        ("SELECT \"FTS3_Tokenizer\"('simple', x'0101010101010101')", "fts3_tokenizer"),
        ("SELECT load_extension('x')", "load_extension"), ("SELECT sqlite_log(1, 'x')", "sqlite_log"),
        ("SELECT 1 WHERE EXISTS (SELECT 1 ORDER BY rtreedepth(x'00'))", "rtreedepth"),
        ("SELECT token FROM fts3tokenize WHERE input = 'a'", "fts3tokenize"), ("SELECT sql FROM main.sqlite_stmt", "sqlite_stmt"),
        ("SELECT count(*) FROM sqlite_stmt a JOIN sqlite_stmt b USING (sql)", "sqlite_stmt"), ("SELECT name FROM dbstat", "dbstat"),
    ]

    @Test("allowed SQL: the same is refused in queries, in transactions and in subscriptions, by name", arguments: refused)
    func refusals(sql: String, name: String) throws {
        let store = try StoreHarness("allowed-\(sql)").store(schema: "CREATE TABLE t (id INTEGER PRIMARY KEY, v)")
        defer { store.close() }
        let reader = try store.makeReader()
        defer { reader.close() }
        let following = try store.readers().makeEvaluation()
        defer { following.close() }
        _ = try following.tables()
        for found in [
            message { _ = try reader.prepare(Statement(sql)) }, message { _ = try store.transact([Statement(sql)]) },
            message { _ = try store.transact([Statement("INSERT INTO t (v) \(sql)")]) },
            message { _ = try following.examine(Statement(sql)) },
        ] { #expect(found.contains(name) && found.contains("is not allowed"), "\(found)") }
    }

    @Test(
        "allowed SQL: what programs use goes on working",
        arguments: [
            "SELECT json_extract('{\"a\": [1]}', '$.a[0]') ->> '$'", "SELECT sum(value) FROM json_each('[1, 2]')",
            "SELECT count(*) FROM generate_series(1, 3)", "SELECT value0 FROM unnest('[1]')", "SELECT datetime('now'), CURRENT_TIMESTAMP",
            "SELECT sqrt(2), 'a' LIKE 'A', 'a' GLOB 'a', 'a' || char(65)", "SELECT name FROM pragma_table_info('t')",
            "SELECT row_number() OVER (ORDER BY id), group_concat(v) OVER () FROM t", "SELECT corro_json_contains('{}', '{}')",
            "SELECT crsql_db_version(), hex(crsql_site_id())", "SELECT iif(1, 2, 3), coalesce(NULL, 1), likely(1), typeof(1), soundex('a')",
        ])
    func allowed(sql: String) throws {
        let store = try StoreHarness("allowed-\(sql)").store(schema: "CREATE TABLE t (id INTEGER PRIMARY KEY, v)")
        defer { store.close() }
        let reader = try store.makeReader()
        defer { reader.close() }
        _ = try reader.prepare(Statement(sql)).next()
        if !sql.contains("pragma_") { _ = try store.transact([Statement(sql)]) }
    }

    @Test(
        "allowed SQL: schema files cannot call what is refused",
        arguments: [
            "CREATE TABLE t (id INTEGER PRIMARY KEY, v DEFAULT (fts3_tokenizer('simple', x'0101010101010101')))",
            "CREATE TABLE t (id INTEGER PRIMARY KEY, v, w AS (hex(fts3_tokenizer (v))))",
            "CREATE TABLE t (id INTEGER PRIMARY KEY, v CHECK (load_extension(v) IS NULL))",
            "CREATE TABLE t (id INTEGER PRIMARY KEY, v); CREATE INDEX i ON t ([sqlite_log](1, v))",
        ])
    func schema(text: String) throws {
        let store = try StoreHarness("allowed-\(text)").store()
        defer { store.close() }
        let files = [SchemaFile(path: "schema.sql", text: text)]
        #expect(message { _ = try store.applySchema(files) }.contains("is not allowed"))
    }

    @Test("allowed SQL: tables and columns may have the names of refused functions")
    func namesOfFunctions() throws {
        let schema = """
            CREATE TABLE optimize (id INTEGER PRIMARY KEY, offsets TEXT DEFAULT (lower('A')), matchinfo REFERENCES optimize (id));
            CREATE INDEX i ON optimize (offsets)
            """
        let store = try StoreHarness("allowed-names").store(schema: schema)
        defer { store.close() }
        try store.run("INSERT INTO optimize (id) VALUES (1)")
        #expect(try store.text("SELECT offsets FROM optimize") == ["a"])
    }

    @Test("subscriptions: a table function can be subscribed to, also as the first that the connection meets")
    func tableFunctions() throws {
        let store = try StoreHarness("allowed-following").store(schema: "CREATE TABLE t (id INTEGER PRIMARY KEY, tags TEXT)")
        defer { store.close() }
        for sql in [
            "SELECT t.id, j.value FROM t, json_each(t.tags) j", "SELECT t.id, j.rowid FROM t JOIN json_tree(t.tags) AS j",
            "SELECT id FROM t WHERE 'a' IN (SELECT value FROM json_each(tags))", "SELECT id, value FROM t, generate_series(1, id)",
            "SELECT id, value0 FROM t, unnest(tags)",
        ] {
            let following = try store.readers().makeEvaluation()
            defer { following.close() }
            _ = try following.tables()
            #expect(message { _ = try following.examine(Statement(sql)) } == "no error", "\(sql)")
            #expect(message { _ = try following.examine(Statement("SELECT rowid FROM sqlite_master")) } != "no error")
        }
    }
}
