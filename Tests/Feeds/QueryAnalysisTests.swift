import PatinaStore
import RandomQueries
import Testing

@testable import PatinaFeeds

/// Queries whose tokens do not mean what they seem to. Each is compared with a plain run after every write.
@Suite struct QueryAnalysisTests {
    private static let schema = """
        CREATE TABLE t (id INTEGER NOT NULL PRIMARY KEY, a INTEGER, b TEXT, meta TEXT, end INTEGER, window INTEGER, with INTEGER);
        CREATE TABLE u (k INTEGER NOT NULL PRIMARY KEY, v INTEGER);
        CREATE TABLE w (j INTEGER NOT NULL PRIMARY KEY)
        """
    private static let writes = [
        #"INSERT INTO t VALUES (1, 0, 'x', '{"kind":"web"}', 0, 0, NULL)"#, "INSERT INTO u VALUES (1, 1)", "INSERT INTO w VALUES (1)",
        #"INSERT INTO t VALUES (2, 1, 'y', '{"kind":"db"}', 2, 2, NULL)"#, "INSERT INTO w VALUES (2)", "INSERT INTO u VALUES (2, 0)",
        "UPDATE t SET a = 2 WHERE id = 1", "UPDATE u SET v = 1 - v", "DELETE FROM w WHERE j = 2", "DELETE FROM u WHERE k = 1",
        "DELETE FROM t WHERE id = 1", "DELETE FROM t",
    ]
    private static let queries = [
        #"SELECT id, meta ->> 'kind' AS "kind" FROM t WHERE "kind" = 'web'"#,
        #"SELECT id, meta ->> 'kind' AS Kind FROM t WHERE id > 0 AND "KIND" IN ('web')"#,
        #"SELECT count(*), b || '' AS "c" FROM t WHERE "c" = 'x' GROUP BY b"#,
        #"SELECT id, v, id + 0 AS "key" FROM t JOIN u ON k = "key""#,
        #"SELECT id, v, v + 0 AS "flag" FROM t LEFT JOIN u ON k = id AND "flag" = 1"#,
        #"SELECT id, v, a + 0 AS "c" FROM t LEFT JOIN u ON k = id AND (SELECT "c") = 0"#,
        #"SELECT id, j FROM t LEFT JOIN u ON k = id LEFT JOIN w ON j = id AND (SELECT "v") = 1"#,
        "SELECT id AS false FROM t WHERE false",
        "SELECT id FROM t WHERE a = 1 AND end > 1 OR b = 'x'",
        "SELECT id FROM t WHERE a = 1 AND CASE WHEN end > 1 THEN 1 END OR b = 'x'",
        "SELECT id FROM t WHERE CASE WHEN end > 1 AND a = 1 AND 1 THEN 0 ELSE 1 END",
        "SELECT id FROM t JOIN u ON a = 1 AND end > 1 OR k = id",
        "SELECT id FROM t WHERE a = 1 AND 1 < window OR b = 'x'",
        "SELECT id FROM t WHERE a = 1 AND t.window > 1 OR b = 'x'",
        "SELECT id, coalesce(with, count(*) OVER ()) FROM t",
        "SELECT id FROM t WHERE 0 BETWEEN 0 BETWEEN 1 AND 2 AND a = 1",
        "SELECT id FROM t LEFT JOIN u ON k = id WHERE 'u'.v IS NULL",
        "SELECT j FROM w WHERE j + 1 IN w",
        "SELECT j FROM w WHERE j + 1 NOT IN main.w",
    ]

    @Test("analysis: a subscription follows a query that is easily misread", arguments: queries)
    func misleading(query: String) throws {
        let node = try RestartingNode(Self.schema)
        let client = node.subscribe(query)
        for write in Self.writes {
            try node.write(write)
            try #require(try node.isCorrect(client, for: query), "after \(write): \(String(describing: client.refusal))")
        }
    }

    @Test(
        "analysis: such a query still runs only for the changed rows",
        arguments: [
            queries[0], "SELECT id FROM t WHERE a = 1 AND end > 1 AND window > 1", "SELECT id, abs(with) FROM t",
            "SELECT id FROM t WHERE CASE WHEN a THEN 1 END AND a BETWEEN 0 AND 2",
        ])
    func incremental(query: String) throws {
        let node = try RestartingNode(Self.schema)
        #expect(node.subscribe(query).refusal == nil)
        for write in Self.writes { try node.write(write) }
        #expect(node.subscriptions.work.wholeRuns == 1)
    }

    @Test("analysis: a quoted text is not taken for a column that is only Unicode-equivalent to it")
    func equivalentNames() throws {
        let node = try RestartingNode("CREATE TABLE t (id INTEGER NOT NULL PRIMARY KEY, \"\u{e9}\" TEXT)")
        let query = "SELECT id FROM t WHERE \"e\u{301}\" = 'e\u{301}'"
        let client = node.subscribe(query)
        try node.write("INSERT INTO t VALUES (1, 'other')")
        #expect(try node.isCorrect(client, for: query) && client.result.rows.count == 1)
    }

    @Test("analysis: when a plan stops partitioning, rows are replaced, so that the log can replay the changes")
    func changedPlan() {
        var result = QueryResult()
        _ = result.replace(nil, with: [FoundRow(partition: [1], cells: [7])], isKeyed: true)
        let changes = result.replace(nil, with: [FoundRow(cells: [7])], isKeyed: false)
        #expect(changes.map(\.kind) == [.delete, .insert] && changes.map(\.partition) == [[1], []])
    }
}
