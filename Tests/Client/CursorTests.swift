// Goal: a stream goes on where it was, or says that it cannot.
// Method: the lines of an agent go into the cursors, and what they ask for next is compared; no IO.

import PatinaProtocol
import Testing

@testable import PatinaClient

extension StreamCursor {
    /// What a program hears of these lines.
    fileprivate mutating func take(_ lines: String...) throws -> [Event] {
        try lines.compactMap { try take(ResponseLine(Array($0.utf8), "GET test"), "GET test") }
    }
}

@Suite("Client streams") struct CursorTests {
    private func row(_ text: String) -> ResultRow { ResultRow(columns: ["a"], values: [.text(text)]) }

    private func lost(_ reason: String) -> AgentClientError { .lost(request: "GET test", reason: reason) }

    private func resuming(_ change: Int) -> [String] { ["from=\(change)", "skip_rows=true", "renew=true", "batches=true"] }

    @Test("batches: events wait for the end of their batch, also across a reconnect")
    func batches() throws {
        var cursor = BatchCursor("S")
        _ = cursor.opened(id: "i")
        #expect(try cursor.take(#"{"columns":["a"]}"#, #"{"row":[1,["x"]]}"#, #"{"eoq":{"change_id":0}}"#).map(\.count) == [3])
        #expect(try cursor.take(#"{"batch_end":2}"#, #"{"change":["insert",2,["y"],1]}"#).isEmpty)
        _ = cursor.opened(id: "j")
        #expect(try cursor.next().request == .get("/v1/subscriptions/j", resuming(1)))
        #expect(try cursor.take(#"{"change":["delete",1,["x"],2]}"#) == [[.insert(id: 2, row("y")), .delete(id: 1, row("x"))]])
    }

    @Test("subscription: goes on behind the last change")
    func subscription() throws {
        var cursor = SubscriptionCursor(Statement("SELECT a FROM t", [1]))
        let first = try cursor.next()
        #expect(first.request.target == "/v1/subscriptions?batches=true" && first.lostStatus == nil)
        #expect(first.request.body == Array(#"["SELECT a FROM t",[1]]"#.utf8))
        #expect(cursor.opened(id: "an id") == nil)
        let events = try cursor.take(
            #"{"columns":["a"]}"#, #"{"row":[1,["x"]]}"#, #"{"eoq":{"time":5e-8,"change_id":4}}"#, #"{"change":["insert",2,["y"],5]}"#,
            #"{"change":["update",2,["z"],6]}"#, #"{"change":["delete",1,["x"],7]}"#)
        #expect(
            events == [
                .begin(columns: ["a"], reason: nil), .row(id: 1, row("x")), .ready, .insert(id: 2, row("y")), .update(id: 2, row("z")),
                .delete(id: 1, row("x")),
            ])
        #expect(try cursor.next() == StreamCall(request: .get("/v1/subscriptions/an%20id", resuming(7)), lostStatus: 404))
        #expect(cursor.opened(id: "an id") == nil)
        #expect(try cursor.take(#"{"change":["delete",2,["z"],8]}"#) == [.delete(id: 2, row("z"))])
    }

    @Test("subscription: it goes on behind the first rows, too")
    func noChangeYet() throws {
        var cursor = SubscriptionCursor("S")
        _ = cursor.opened(id: "i")
        _ = try cursor.take(#"{"columns":["a"]}"#, #"{"row":[1,["x"]]}"#)
        #expect(throws: lost("the connection broke before all rows had arrived")) { try cursor.next() }
        #expect(try cursor.take(#"{"eoq":{"change_id":0}}"#) == [.ready])
        #expect(try cursor.next() == StreamCall(request: .get("/v1/subscriptions/i", resuming(0)), lostStatus: 404))
        _ = cursor.opened(id: "i")
        #expect(try cursor.take(#"{"change":["delete",1,["x"],1]}"#).count == 1)
    }

    @Test("subscription: a gap is an error, and another beginning says why")
    func gap() throws {
        var cursor = SubscriptionCursor("S")
        _ = cursor.opened(id: "i")
        _ = try cursor.take(#"{"columns":["a"]}"#, #"{"eoq":{"change_id":1}}"#)
        #expect(throws: lost("change 3 came after change 1")) { try cursor.take(#"{"change":["insert",2,["y"],3]}"#) }
        #expect(throws: lost("the schema changed")) { try cursor.take(#"{"error":"the schema changed"}"#) }
        cursor.restart(because: "it is gone")
        #expect(try cursor.next() == StreamCall(request: .post("/v1/subscriptions", ["batches=true"], body: Array(#""S""#.utf8))))
        _ = cursor.opened(id: "j")
        #expect(try cursor.take(#"{"columns":["b"]}"#) == [.begin(columns: ["b"], reason: "it is gone")])
        #expect(throws: AgentClientError.self) { try cursor.take(#"{"position":1}"#) }
    }

    @Test("changes: the place is the last id, also of a later run")
    func changes() throws {
        var cursor = ChangeCursor(after: nil, tables: ["a b", "c"])
        #expect(cursor.next() == StreamCall(request: .get("/v1/changes", ["tables=a%20b,c"])))
        let line = #"""
            {"change":{"id":9,"commit":9,"table":"c","type":"update","key":[1],"old":{"a":1.0},"new":{"a":null},\#
            "actor":"000102030405060708090a0b0c0d0e0f","version":7}}
            """#
        let events = try cursor.take(#"{"position":8}"#, line, #"{"missing":{"id":10,"tables":["c"]}}"#)
        #expect(events.map(\.id) == [8, 9, 10] && events[0] == .begin(id: 8, reason: nil) && events[2] == .missing(id: 10, tables: ["c"]))
        guard case .change(let change) = events[1] else { throw AgentClientError.misuse("\(events[1]) is no change") }
        #expect(change.table == "c" && change.key == [.integer(1)] && change.version == 7 && change.actor?.bytes == Array(0...15))
        #expect(change.old?.values == [.real(1)] && change.new?.values == [.null])
        #expect(cursor.next() == StreamCall(request: .get("/v1/changes", ["after=10", "tables=a%20b,c"]), lostStatus: 400))
        #expect(try cursor.take(#"{"position":10}"#) == [])
        cursor.restart(because: "gone")
        #expect(try cursor.take(#"{"position":20}"#) == [.begin(id: 20, reason: "gone")])
        #expect(ChangeCursor(after: 3, tables: []).next() == StreamCall(request: .get("/v1/changes", ["after=3"]), lostStatus: 400))
    }

    @Test("updates: each connection starts over")
    func updates() throws {
        var cursor = UpdateCursor(table: "a/b")
        #expect(cursor.next() == StreamCall(request: .post("/v1/updates/a%2fb")))
        #expect(cursor.opened(id: nil) == .begin(reason: nil))
        #expect(
            try cursor.take(#"{"notify":["update",[1,"x"]]}"#, #"{"notify":["delete",[2]]}"#)
                == [.update(key: [.integer(1), .text("x")]), .delete(key: [.integer(2)])])
        #expect(cursor.opened(id: nil) == .begin(reason: "the connection broke"))
    }

    @Test("pauses: each twice the last, within bounds, less a random part")
    func pauses() {
        let options = ReconnectOptions(firstPause: .milliseconds(100), longestPause: .seconds(1))
        #expect((1...6).map { options.pause(before: $0, random: 0) } == [100, 200, 400, 800, 1_000, 1_000].map { .milliseconds($0) })
        #expect(options.pause(before: .max, random: 1) == .milliseconds(500))
        #expect(ReconnectOptions(firstPause: .zero).pause(before: .max, random: 0) == .zero)
    }

    @Test("live rows: in the order in which they came, whatever happens to them")
    func orderedRows() {
        var rows = RowsByID<String>()
        for id in [UInt64(1), 2, 3, 5] { rows.set("\(id)", id) }
        rows.remove(2)
        rows.remove(4)
        rows.set("drei", 3)
        rows.set("6", 6)
        #expect(rows.rows == ["1", "drei", "5", "6"])
    }

    @Test(
        "lines: what is none of an agent is refused",
        arguments: [
            "", "[]", "{}", #"{"row":[1]}"#, #"{"row":[1,{}]}"#, #"{"row":[-1,[1]]}"#, #"{"change":["insert",1,["x"]]}"#,
            #"{"change":["moved",1,["x"],2]}"#,
            #"{"notify":[[1]]}"#, #"{"change":{"id":1}}"#, #"{"eoq":{}} x"#,
        ])
    func badLines(text: String) {
        #expect(throws: AgentClientError.self) { try ResponseLine(Array(text.utf8), "") }
    }
}
