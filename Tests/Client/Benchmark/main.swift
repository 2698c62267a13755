// What the client costs beside a bare one: the HTTP client below it, and Foundation's reader for the same lines. `make bench-clients`

import Foundation
import PatinaClient
import PatinaWeb

/// How long the client takes for each second of the bare one: the median of rounds in which they take turns.
func ratio(rounds: Int, bare: @Sendable () async throws -> Void, client: @Sendable () async throws -> Void) async throws -> String {
    var times: [(bare: Duration, client: Duration)] = []
    for _ in 0..<rounds {
        let start = ContinuousClock.now
        try await bare()
        let turn = ContinuousClock.now
        try await client()
        times.append((turn - start, .now - turn))
    }
    let middle = times.sorted { $0.client / $0.bare < $1.client / $1.bare }[rounds / 2]
    return String(
        format: "%.2f times (%.3f s, bare %.3f s)", middle.client / middle.bare, middle.client / .seconds(1), middle.bare / .seconds(1))
}

let schema = "CREATE TABLE t (id INTEGER NOT NULL PRIMARY KEY, name TEXT, size REAL)"
try await AgentClient.withTestAgent(schema: schema) { client in
    let numbers = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 1000) "
    try await client.execute(numbers + "INSERT INTO t SELECT i, 'name ' || i, i / 7.0 FROM n")
    let (connections, endpoint) = (AsyncHTTPClient(), try await client.firstEndpoint())

    @Sendable func bare(_ sql: String, _ parameter: Int, expecting count: Int) async throws {
        let body = Array(try JSONSerialization.data(withJSONObject: [sql, [parameter]]))
        let request = ClientRequest("POST", "/v1/queries", fields: [HeaderField("content-type", "application/json")], body: body)
        let answer = try await connections.send(request, to: endpoint)
        var rows = 0
        while let lines = try await answer.nextLines() {
            for line in lines where (try JSONSerialization.jsonObject(with: Data(line)) as? [String: Any])?["row"] != nil { rows += 1 }
        }
        precondition(rows == count)
    }

    @Sendable func library(_ sql: String, _ parameter: Int, expecting count: Int) async throws {
        var rows = 0
        for try await _ in client.query(sql, [parameter]) { rows += 1 }
        precondition(rows == count)
    }

    let (point, million) = ("SELECT * FROM t WHERE id = ?", "SELECT a.* FROM t AS a, t AS b WHERE a.id > ?")
    let points = try await ratio(rounds: 9) {
        for id in 1...1_000 { try await bare(point, id, expecting: 1) }
    } client: {
        for id in 1...1_000 { try await library(point, id, expecting: 1) }
    }
    print("Swift, 1,000 point queries: \(points)")
    let rows = try await ratio(rounds: 3) {
        try await bare(million, 0, expecting: 1_000_000)
    } client: {
        try await library(million, 0, expecting: 1_000_000)
    }
    print("Swift, a million rows: \(rows)")
}
