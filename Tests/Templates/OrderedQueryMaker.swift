import PatinaProtocol

/// Makes random ordered queries and random writes. Every order ends in a unique key, because SQL does not define the order of ties. There
/// are few values, so that many writes change only an order.
struct OrderedQueryMaker {
    /// A query, with its parameters as a template passes them.
    struct Query {
        var sql: String
        var parameters: String
    }

    static let schema = """
        CREATE TABLE t (id INTEGER NOT NULL PRIMARY KEY, n INTEGER, s TEXT, g INTEGER, "desc" INTEGER);
        CREATE TABLE u (k TEXT NOT NULL PRIMARY KEY, owner INTEGER, w INTEGER);
        CREATE INDEX t_g ON t (g, n);
        """
    static let view = #"CREATE VIEW "By N" AS SELECT s, g FROM t ORDER BY n DESC, id"#

    var random: Random

    mutating func query() -> Query {
        // `§` stands for a parameter.
        let parts = (select() + pick("", "", ";", " -- ORDER BY s", " /* ) */ ; ")).split(separator: "§", omittingEmptySubsequences: false)
        let values = parts.dropFirst().map { _ in random.below(4) }
        let style = random.below(4)
        var sql = String(parts[0])
        for (index, part) in parts.dropFirst().enumerated() {
            sql += ["?", "?\(values.count - index)", ":p\(index)", ":p\(index)"][style] + part
        }
        let named = values.enumerated().map { "\":p\($0.offset)\": \($0.element)" }.joined(separator: ", ")
        return Query(sql: sql, parameters: style == 3 ? "#{\(named)}" : "\(values)")
    }

    mutating func write() -> String {
        let (id, key) = (random.below(7), pick("'a'", "'b'", "'c'", "'d'", "'e'"))
        return switch random.below(14) {
        case 0...2: "REPLACE INTO t VALUES (\(id), \(number()), \(text()), \(random.below(3)), \(number()))"
        case 3...6: "UPDATE t SET n = \(number()) WHERE id = \(id)"
        case 7: "UPDATE t SET \(pick("g", "\"desc\"")) = \(number()) WHERE id = \(id)"
        case 8: "UPDATE t SET n = 4 - n WHERE id >= \(id)"
        case 9: "UPDATE OR IGNORE t SET id = \(random.below(7)) WHERE id = \(id)"
        case 10: "REPLACE INTO u VALUES (\(key), \(id), \(number()))"
        case 11, 12: "UPDATE u SET w = \(number()) WHERE k = \(key)"
        default: pick("DELETE FROM t WHERE id = \(id)", "DELETE FROM u WHERE k = \(key)")
        }
    }

    private mutating func select() -> String {
        switch random.below(20) {
        case 0: "SELECT DISTINCT \(pick("s", "s, g")) FROM t\(filter()) ORDER BY \(pick("n", "-n", "s DESC", "1")), id\(limit())"
        case 1, 2:
            "SELECT \(pick("g", "min(s)", "g, count(*) c")) FROM t\(filter()) GROUP BY g\(pick("", " HAVING count(*) > 0")) "
                + "ORDER BY \(pick("sum(n)", "max(n) * count(*)", "total(n + §)", "1"))\(direction()), g\(limit())"
        case 3: "SELECT s, n FROM t \(pick("UNION", "UNION ALL", "EXCEPT")) SELECT k, w FROM u ORDER BY 2\(direction()), s\(limit())"
        case 4: "SELECT * FROM (\(simple("s"))) UNION ALL SELECT * FROM (SELECT k FROM u ORDER BY w, k)"
        case 5: "SELECT s FROM (\(simple("s, g")))\(pick("", " AS x", " WHERE g < 2"))"
        case 6: "WITH c AS \(pick("", "MATERIALIZED "))(\(simple("s"))) SELECT * FROM c"
        case 7: "WITH c AS (SELECT * FROM t WHERE id > §) SELECT s FROM c ORDER BY \(terms()), id"
        case 8: "SELECT s FROM \(pick("\"By N\"", "[by n]", "main.\"BY N\"", "'By N'"))\(pick("", " WHERE g > 0", " LIMIT 4"))"
        case 9: "SELECT group_concat(s) FROM (\(simple("s")))"
        case 10: "SELECT s FROM t ORDER BY rank() OVER (PARTITION BY g ORDER BY n), id"
        case 11, 12:
            "SELECT \(pick("t.s", "u.k", "s, k", "u.*")) FROM t \(pick("JOIN", "LEFT JOIN")) u ON owner = t.id\(filter()) "
                + "ORDER BY \(pick("w", "u.w * t.n", "n"))\(direction()), t.id, k\(limit())"
        case 13, 14:
            "SELECT s, \(pick("g AS a", "g a", "g \"a\"", "(g) 'a'", "g AS A")) FROM t\(filter()) "
                + "ORDER BY \(pick("a, n", "a * n", "\"a\" * n", "(a), n", "a COLLATE BINARY, n", "2, n"))\(direction()), id\(limit())"
        case 15: "SELECT s, \(pick("g AS n", "g n")) FROM t ORDER BY \(pick("n", "t.n", "-n", "n + 0")), id"
        default: simple(pick("s", "s", "ALL s", "g, s", "*", "s IS DISTINCT FROM 'a'", "s, §", "abs(n - §) / 9", "id AND n"))
        }
    }

    private mutating func simple(_ columns: String) -> String {
        "SELECT \(columns) FROM t\(filter()) \(pick("ORDER BY", "order /* , */ by")) \(terms()), id\(limit())"
    }

    private mutating func terms() -> String {
        (0...random.below(2)).map { _ in
            let term = pick(
                "n", "n", "\"n\"", "-n", "n % 3", "abs(n - §)", "abs(n - §) / 9", "n = §", "coalesce(n, g, 0)", "desc", "g + desc + 0",
                "s COLLATE NOCASE", "CASE WHEN n > 1 THEN g END", "n IS NOT DISTINCT FROM g", "(SELECT sum(w) FROM u WHERE owner = id)",
                "n IN (1, 2)", "g", "1")
            return term + direction()
        }.joined(separator: ", ")
    }

    private mutating func direction() -> String { pick("", "", " ASC", " DESC", " NULLS LAST", " desc nulls first") }
    private mutating func filter() -> String { pick("", "", " WHERE g = 1", " WHERE g <> §", " WHERE s <> 'order by'") }
    private mutating func limit() -> String { pick("", "", "", " LIMIT 3", " LIMIT 4 OFFSET 1", " LIMIT 1, § + 2") }
    private mutating func number() -> String { pick("0", "1", "2", "3", "4", "NULL") }
    private mutating func text() -> String { pick("'a'", "'A'", "'b'", "'c'", "'D'", "'e'") }
    private mutating func pick(_ choices: String...) -> String { choices[random.below(choices.count)] }
}
