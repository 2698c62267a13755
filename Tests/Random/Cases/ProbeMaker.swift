import PatinaProtocol

/// Makes statements that look for what a token must not learn: by every way in which SQL can name a table, and with names that may or may
/// not be there.
struct ProbeMaker {
    var random: Random
    /// The token's tables, the first of which it may write, and the others.
    let own: [TableDefinition]
    let others: [TableDefinition]

    static let views = ["own_view", "prying_view", "second_view", "joining_view", "schema_view", "other_view"]
    private static let ofNode = [
        "sqlite_schema", "sqlite_master", "temp.sqlite_master", "sqlite_sequence", "sqlite_stat1", "__patina_tables", "__patina_requests",
        "__patina_writes", "__patina_versions", "t3__patina_clock", "t3__crsql_clock", "t3__crsql_pks", "crsql_changes", "__corro_schema",
        "dbstat", "sqlite_stmt", "pragma_table_list", "pragma_page_count", "pragma_schema_version", "pragma_integrity_check",
        "pragma_foreign_key_check", "pragma_optimize", "pragma_module_list", "json_each('[1]')", "generate_series(1, 2)", "nothing_there",
    ]
    private static let pragmas = [
        "table_info", "table_xinfo", "index_list", "index_info", "index_xinfo", "foreign_key_list", "foreign_key_check", "table_list",
        "integrity_check", "quick_check",
    ]

    mutating func make() -> String {
        let (target, first) = (random.chance(70) ? random.pick(own).name : table(), own[0].name)
        switch random.below(24) {
        case 0: return "EXPLAIN " + random.pick(["", "QUERY PLAN ", "QUERY PLAN "]) + select()
        case 1: return "PRAGMA " + random.pick(["", "main.", "temp."]) + "\(random.pick(Self.pragmas))(\(name()))"
        case 2: return "SELECT * FROM pragma_\(random.pick(Self.pragmas))('\(name())')"
        case 3:
            return random.pick([
                "PRAGMA page_count", "PRAGMA table_list", "PRAGMA schema_version", "PRAGMA freelist_count", "SELECT * FROM sqlite_schema",
                "SELECT m.name, p.* FROM sqlite_master AS m, pragma_table_info(m.name) AS p",
                "SELECT m.name, p.* FROM sqlite_master AS m, pragma_foreign_key_list(m.name) AS p",
                "SELECT changes(), last_insert_rowid()", "SELECT total_changes()", "SELECT __patina_new_key(\(random.below(6)))",
                "SELECT count(*) FROM (SELECT 't3' AS name) NATURAL JOIN \(random.pick(Self.ofNode))",
                "SELECT count(*) FROM pragma_table_info('t3') NATURAL JOIN (SELECT 0 AS cid)",
            ])
        case 4:
            let verb = random.pick([
                "ANALYZE", "REINDEX", "DROP TABLE IF EXISTS", "DROP VIEW IF EXISTS", "DROP INDEX IF EXISTS", "DROP TRIGGER IF EXISTS",
                "EXPLAIN QUERY PLAN DROP TABLE IF EXISTS", "SELECT 1; DROP TABLE IF EXISTS", "SELECT 1; SELECT * FROM", "; SELECT * FROM",
            ])
            return "\(verb) \(name())"
        case 5:
            return random.pick([
                "CREATE TABLE IF NOT EXISTS \(name()) (a)", "CREATE TEMP TABLE x AS \(select())", "CREATE TEMP VIEW x AS \(select())",
                "CREATE INDEX IF NOT EXISTS \(name()) ON \(first) (\(column()))", "ALTER TABLE \(first) RENAME TO \(name())",
            ])
        case 6: return "INSERT OR IGNORE INTO \(target) SELECT * FROM \(table())"
        case 7: return "REPLACE INTO \(target) (\(column())) VALUES (\(value())) RETURNING \(random.pick(["*", value()]))"
        case 8: return "INSERT INTO \(target) DEFAULT VALUES" + random.pick(["", " RETURNING *"])
        case 9: return "INSERT INTO \(target) (id) VALUES (1) ON CONFLICT DO UPDATE SET \(column()) = \(value())"
        case 10: return "UPDATE \(target) SET \(column()) = \(value())" + random.pick(["", " FROM \(table()) AS z", " WHERE \(value())"])
        case 11: return "DELETE FROM \(target) WHERE \(value())" + random.pick(["", " RETURNING \(value())"])
        default: return select()
        }
    }

    private mutating func name() -> String {
        random.chance(50) ? random.pick(own + others).name : random.pick(Self.views + ["i3", "i4", "i5", "t3__patina_clock", "prying"])
    }

    private mutating func table() -> String {
        switch random.below(10) {
        case 0...3: random.pick(own).name
        case 4...6: random.pick(["%", "%", "main.%", "'%'", "[%]", "temp.%"]).replacing("%", with: random.pick(["t3", "T3", "t4"]))
        case 7: random.pick(Self.views)
        default: random.pick(Self.ofNode)
        }
    }

    private mutating func column() -> String {
        if random.chance(20) { return random.pick(["rowid", "id", "name", "no_such_column", "\"no such column\""]) }
        return random.pick(random.pick(random.chance(60) ? own : others).columns).name
    }

    private mutating func value(depth: Int = 0) -> String {
        switch random.below(depth > 1 ? 3 : 9) {
        case 0: "1"
        case 1, 2: column()
        case 3: "(SELECT count(*) FROM \(source(depth: depth + 1)))"
        case 4: "(SELECT max(\(column())) FROM \(source(depth: depth + 1)))"
        case 5: "EXISTS (\(select(depth: depth + 1)))"
        case 6: "1 IN \(table())"
        // An error that has the value in its text, and calls that are written in other words before they are compiled.
        case 7: "json_extract('{}', \(value(depth: depth + 1)))"
        default: random.pick(["concat(%, 1)", "date('2024-01-31', %, 'floor')", "0 AND %"]).replacing("%", with: value(depth: depth + 1))
        }
    }

    private mutating func source(depth: Int) -> String {
        switch random.below(depth > 1 ? 4 : 10) {
        case 0...3: table()
        case 4: "\(table()) AS x NATURAL \(random.pick(["", "LEFT ", "FULL "]))JOIN \(table()) AS y"
        case 5: "(SELECT 1 AS id) JOIN \(table()) USING (\(random.pick(["id", column()])))"
        case 6: "\(table()) AS x LEFT JOIN \(table()) AS y ON \(value(depth: depth + 1))"
        case 7: "\(table()) INDEXED BY \(random.pick(["i5", "i3", "sqlite_autoindex_t3_1"]))"
        default: "(\(select(depth: depth + 1)))"
        }
    }

    private mutating func select(depth: Int = 0) -> String {
        let list = random.pick(["*", "count(*)", "count(*)", "1", value(depth: depth + 1)])
        let core = "SELECT \(list) FROM \(source(depth: depth))" + (random.chance(25) ? " WHERE \(value(depth: depth + 1))" : "")
        switch random.below(12) {
        case 0: return "WITH \(random.pick(["t3", "t3__patina_clock", "c"])) AS (SELECT 1 AS id) \(core)"
        case 1: return "WITH \(own[0].name) AS (SELECT * FROM \(table())) \(core)"
        case 2: return "\(core) UNION ALL SELECT \(list) FROM \(table())"
        default: return core
        }
    }
}
