import PatinaCore
import PatinaPostgresSQL
import PatinaPostgresTypes
import PatinaSQLite
import PatinaSchema
import Testing

/// The port cannot explain a write, so `scripts/e2e/postgres_indexes.py` checks only the plans of queries.
@Test(arguments: [
    "DELETE FROM log WHERE at < now() - interval '30 days'", "UPDATE log SET at = now() WHERE at = '2024-01-01Z'",
    "DELETE FROM log WHERE at IN (SELECT at FROM log WHERE at > '2024-01-01Z' ORDER BY at LIMIT 10)",
])
func writesSearchTheIndexOfATime(sql: String) throws {
    let database = try SampleDatabase()
    var column = RelationColumn(name: "at", number: 1, stored: StoredType(declared: "TIMESTAMPTZ"))
    (column.spelling, column.hasSpellingIndex) = (.timestamptz, true)
    database.relations.append(Relation(oid: 30_000, schema: "public", name: "log", source: .table, columns: [column]))
    try database.connection.execute("CREATE TABLE log (at TIMESTAMPTZ PRIMARY KEY)")
    func scans(refuted: [PlanAssumption]) throws -> Bool {
        let statement = try database.translator.translate(ParseTree(sql).statements[0].node, refuted: refuted)
        let steps = try database.rows(statement, prefix: "EXPLAIN QUERY PLAN ").map { String(decoding: try $0[3].asBytes(), as: UTF8.self) }
        let subqueries = steps.filter { $0.hasPrefix("CO-ROUTINE") || $0.hasPrefix("MATERIALIZE") }.map { $0.drop { $0 != " " } }
        return steps.contains { $0.hasPrefix("SCAN") && $0 != "SCAN CONSTANT ROW" && !subqueries.contains($0.dropFirst(4)) }
    }
    #expect(try !scans(refuted: []))
    #expect(try scans(refuted: [.canonical(table: "log", column: "at")]))
}
