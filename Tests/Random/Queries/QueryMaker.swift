import PatinaProtocol

/// Makes random queries over the tables of `QueryCase`: every feature of SELECT that a result can depend on, with few values, so that rows
/// match and tie.
struct QueryMaker {
    var random: Random

    /// The tables with their columns; every one has its key first. Some columns are named like keywords.
    static let tables: [(name: String, columns: [String])] = [
        ("apps", ["id", "x", "end", "with"]), ("placed", ["k", "n", "x", "window"]), ("hosts", ["h", "x", "left"]),
    ]

    private struct Source {
        var alias: String
        var columns: [String]
        /// The columns that no other table of the query has, which need no qualifier.
        var unique: [String] = []
    }

    /// A named result column, to which conditions may refer.
    private struct ResultAlias {
        var name: String
        var expression: String
        /// The index of the source that the expression reads.
        var source: Int
    }

    mutating func query() -> String {
        switch random.below(12) {
        case 0: "\(simple(columns: 2)) \(["UNION", "UNION ALL", "EXCEPT", "INTERSECT"][random.below(4)]) \(simple(columns: 2))"
        case 1 where random.below(3) == 0:
            "WITH RECURSIVE c(v) AS (SELECT x FROM hosts UNION SELECT v + 1 FROM c WHERE v < 3) SELECT v, id FROM c JOIN apps ON x = v"
        case 1: "WITH t AS (\(simple(columns: 2))) SELECT * FROM t"
        case 2: "SELECT * FROM (\(simple(columns: 2))) AS t"
        case 3: usingJoin()
        case 4: leftJoin()
        default: select()
        }
    }

    private mutating func usingJoin() -> String {
        let join = ["JOIN", "LEFT JOIN", "NATURAL JOIN"][random.below(3)]
        return "SELECT count(*), sum(apps.x) FROM apps \(join) hosts" + (join == "NATURAL JOIN" ? "" : " USING (x)")
    }

    /// A LEFT JOIN whose rows often match, with a filter that a missing row may satisfy. Other joins with a filter are often empty.
    private mutating func leftJoin() -> String {
        let (first, second) = (Self.tables[random.below(3)], Self.tables[random.below(3)])
        let sources = [Source(alias: "a", columns: first.columns), Source(alias: "b", columns: second.columns)]
        let filter = random.below(3) == 0 ? condition([sources[1]]) : "b.\(second.columns[0]) IS NULL"
        return "SELECT \(list(sources)) FROM \(first.name) a LEFT JOIN \(second.name) b ON b.x = a.x WHERE \(filter)"
    }

    private mutating func simple(columns: Int) -> String {
        let table = Self.tables[random.below(3)]
        let source = Source(alias: table.name, columns: table.columns, unique: table.columns)
        let list = (0..<columns).map { "\(table.columns[random.below(table.columns.count)]) AS c\($0)" }.joined(separator: ", ")
        return "SELECT \(list) FROM \(table.name)" + (random.below(2) == 0 ? "" : " WHERE \(condition([source]))")
    }

    private mutating func select() -> String {
        let tables = (0..<(1 + random.below(3))).map { _ in Self.tables[random.below(3)] }
        let aliases = random.below(4) == 0 ? ["over", "end", "window"] : ["a", "b", "c"]
        let sources = zip(tables, aliases).map { table, alias in
            let unique = table.columns.filter { name in tables.count { $0.columns.contains(name) } == 1 }
            return Source(alias: alias, columns: table.columns, unique: unique)
        }
        let form = random.below(10)
        let named = form > 4 && random.below(2) == 0 ? resultAlias(sources) : nil
        var from = ""
        var filters: [String] = []
        for (index, source) in sources.enumerated() {
            let entry = "\(tables[index].name)\(random.below(2) == 0 ? " AS" : "") \(source.alias)"
            guard index > 0 else {
                from = entry
                continue
            }
            let link = "\(column(source)) = \(column(sources[random.below(index)]))"
            let visible = named.flatMap { $0.source <= index ? $0 : nil }
            let more = random.below(3) == 0 ? "\(connective())\(condition([source], visible))" : ""
            switch random.below(5) {
            case 0:
                from += ", \(entry)"
                filters.append(link)
            case 1, 2: from += " LEFT JOIN \(entry) ON \(link)\(more)"
            default: from += " \(["", "INNER ", "CROSS "][random.below(3)])JOIN \(entry) ON \(link)\(more)"
            }
        }
        for _ in 0..<random.below(4) { filters.append(condition(sources, named)) }
        let filter = filters.enumerated().map { ($0 == 0 ? " WHERE " : connective()) + $1 }.joined()
        switch form {
        case 0, 1: return grouped(sources, from, filter)
        case 2: return "SELECT DISTINCT \(column(sources[0])), \(column(sources[sources.count - 1])) FROM \(from)\(filter)"
        case 3:
            let list = (0..<2).map { _ in column(sources[random.below(sources.count)]) }
            return "SELECT \(list.joined(separator: ", ")) FROM \(from)\(filter) ORDER BY 1\(random.below(2) == 0 ? " DESC" : ""), 2 "
                + "LIMIT \(1 + random.below(4))\(random.below(3) == 0 ? " OFFSET 1" : "")"
        case 4:
            let window = ["rank() OVER (ORDER BY \(column(sources[0])))", "count(*) OVER (PARTITION BY \(column(sources[0])))"][
                random.below(2)]
            return "SELECT \(column(sources[0])), \(window) FROM \(from)\(filter)"
        default:
            let last = named.map { ", \($0.expression) AS \(spelling(of: $0.name))" } ?? ""
            return "SELECT \(list(sources))\(last) FROM \(from)\(filter)\(random.below(6) == 0 ? " ORDER BY 1" : "")"
        }
    }

    private mutating func resultAlias(_ sources: [Source]) -> ResultAlias {
        let source = random.below(sources.count)
        let name = ["kind", "kind", "false", "true", "filter"][random.below(5)]
        return ResultAlias(name: name, expression: "\(column(sources[source]))\(random.below(2) == 0 ? " + 0" : "")", source: source)
    }

    private mutating func connective() -> String { random.below(5) == 0 ? " OR " : " AND " }

    private mutating func spelling(of name: String) -> String {
        [name, name, name.uppercased(), "\"\(name)\"", "\"\(name)\"", "[\(name)]", "`\(name)`"][random.below(7)]
    }

    private mutating func grouped(_ sources: [Source], _ from: String, _ filter: String) -> String {
        let group = column(sources[random.below(sources.count)])
        let functions = ["count(*)", "count(DISTINCT \(column(sources[0])))", "sum(\(column(sources[0])))", "max(\(column(sources[0])))"]
        let value = functions[random.below(functions.count)]
        if random.below(3) == 0 { return "SELECT \(value) FROM \(from)\(filter)" }
        return "SELECT \(group), \(value) FROM \(from)\(filter) GROUP BY \(group)" + (random.below(3) == 0 ? " HAVING count(*) > 1" : "")
    }

    private mutating func list(_ sources: [Source]) -> String {
        if random.below(5) == 0 { return "*" }
        if random.below(6) == 0 { return "\(sources[0].alias).*" }
        return (0..<(1 + random.below(3))).map { _ in
            let value = column(sources[random.below(sources.count)])
            return switch random.below(8) {
            case 0: "\(value) || '!'"
            case 1: "coalesce(\(value), 'none')"
            case 2: "CASE WHEN \(condition(sources)) THEN \(value) ELSE 0 END"
            case 3: "(SELECT count(*) FROM placed p WHERE p.x = \(value))"
            default: value
            }
        }.joined(separator: ", ")
    }

    private mutating func column(_ source: Source) -> String {
        let name = source.columns[random.below(source.columns.count)]
        if source.unique.contains(name), random.below(3) > 0 { return spelling(of: name) }
        return "\(random.below(8) == 0 ? "'\(source.alias)'" : spelling(of: source.alias)).\(spelling(of: name))"
    }

    private mutating func literal() -> String { ["0", "1", "2", "3", "'t'", "'1'", "NULL", "1.0"][random.below(8)] }

    private mutating func condition(_ sources: [Source], _ named: ResultAlias? = nil) -> String {
        var value = column(sources[random.below(sources.count)])
        if let named, random.below(2) == 0 { value = spelling(of: named.name) }
        return switch random.below(17) {
        case 0...4: "\(value) = \(literal())"
        case 5: "\(literal()) = \(value)"
        case 6: "\(value) IS \(random.below(2) == 0 ? "NOT " : "")NULL"
        case 7: "\(value) BETWEEN 1 AND 2"
        case 8: "\(value) IN (1, 2, 't')"
        case 9: "(1 < \(value) OR \(column(sources[0])) = 1)"
        case 10: "\(random.below(2) == 0 ? "NOT " : "")EXISTS (SELECT 1 FROM hosts e WHERE e.x = \(value))"
        case 11: "\(value) \(random.below(2) == 0 ? "NOT " : "")IN (SELECT x FROM apps)"
        case 12: "NOT \(value) = \(literal())"
        case 13: "1 < \(value)"
        case 14: "CASE WHEN \(value) > 1\(connective())\(column(sources[0])) = 1 AND 1 THEN 0 ELSE 1 END"
        case 15: "0 BETWEEN 0 BETWEEN 1 AND 2 AND \(value) = \(literal())"
        default: "\(value) IS NOT DISTINCT FROM \(literal())"
        }
    }
}
