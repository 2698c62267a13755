// Goal: a template subscribes to the cheapest statement that reveals a change of its query's order.

import PatinaProtocol
import Testing

@testable import PatinaTemplates

@Suite struct QueryOrderTests {
    private func derived(
        _ sql: String, _ parameters: Statement.Parameters = .none, views: BytewiseSet? = ["ranked"]
    ) -> [String] {
        QueryOrder(Statement(sql, parameters)).statements(views: views).map(\.sql)
    }

    private func numbered(_ sql: String) -> String { "SELECT row_number() OVER (), * FROM (\(sql))" }

    @Test(
        "query order: a query without an order, or with a visible one, is subscribed to unchanged",
        arguments: [
            "SELECT s FROM t WHERE s = 'order by n' -- ORDER BY n", "SELECT \"order\" FROM t", "SELECT DISTINCT s, n FROM t ORDER BY 2, S",
            "SELECT t.s, n + 1 AS m FROM t ORDER BY m DESC NULLS LAST, t.s COLLATE NOCASE",
            "SELECT s FROM t UNION SELECT k FROM u ORDER BY s",
            "", ";",
        ])
    func unchanged(sql: String) { #expect(derived(sql) == []) }

    @Test("query order: hidden terms become result columns, and positions are the fallback")
    func hiddenTerms() {
        let sql = "SELECT s FROM t ORDER BY max(n, 1) DESC, s, id LIMIT 3"
        #expect(
            derived(sql + "; -- three") == ["SELECT s, (max(n, 1)), (id) FROM t ORDER BY max(n, 1) DESC, s, id LIMIT 3", numbered(sql)])
    }

    @Test("query order: a copied parameter keeps its value")
    func parameters() {
        let values = Statement.Parameters.positional([.integer(1), .integer(2), .integer(3)])
        #expect(
            derived("SELECT n - ? FROM t WHERE g = ?2 ORDER BY n - ?", values).first
                == "SELECT n - ?1, (n - ?3) FROM t WHERE g = ?2 ORDER BY n - ?3")
        let named = "SELECT s FROM t WHERE g = :g ORDER BY n - :n"
        #expect(derived(named, .named([])).first == "SELECT s, (n - :n) FROM t WHERE g = :g ORDER BY n - :n")
        #expect(derived(named, values) == [numbered(named)])
    }

    @Test(
        "query order: rows are numbered if the terms cannot become result columns",
        arguments: [
            "SELECT DISTINCT s FROM t ORDER BY n", "SELECT s, g AS a FROM t ORDER BY \"a\" * n",
            "SELECT * FROM (SELECT s FROM t ORDER BY n)",
            "SELECT s FROM [Ranked]",
        ])
    func positions(sql: String) { #expect(derived(sql) == [numbered(sql)]) }

    @Test("query order: if the views are unknown, any query may be ordered")
    func unknownViews() { #expect(derived("SELECT s FROM t", views: nil) == [numbered("SELECT s FROM t")]) }

    @Test("query order: malformed SQL is left for the agent to reject")
    func malformed() {
        let words = [
            "SELECT", "DISTINCT", "FROM", "ORDER", "BY", "LIMIT", "AS", "DESC", "(", ")", ",", ".", "?", "?99999999999", "n", "'", "[",
        ]
        var random = Random(seed: 1)
        for _ in 0..<2_000 {
            let noise = (0..<2).map { _ in (0..<random.below(5)).map { _ in words[random.below(words.count)] }.joined(separator: " ") }
            #expect(derived("SELECT \(noise[0]) FROM t ORDER \(noise[1])", .positional([])).count <= 2)
        }
    }
}
