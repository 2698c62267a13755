// Goal: what a program passes and gets is exact, and what does not fit is refused with a reason that helps.
// Method: pure values, without IO.

import PatinaProtocol
import Testing

@testable import PatinaClient

private enum Colour: String, Decodable { case red, green }

private struct Sample: Decodable, Equatable {
    var id: Int
    var big: UInt64
    var ratio: Double
    var text: String?
    var data: [UInt8]
    var colour: Colour
    var isOn: Bool
    var missing: String?
}

@Suite("Client values") struct ValuesTests {
    private let row = ResultRow(
        columns: ["id", "big", "ratio", "text", "data", "colour", "isOn"],
        values: [.integer(7), .integer(.max), .integer(2), .null, .blob([0, 255]), .text("green"), .integer(1)])

    /// What is thrown, as text.
    private func message(_ body: () throws -> Void) -> String {
        do { try body() } catch { return "\(error)" }
        return "nothing was thrown"
    }

    @Test("values: by name and by position, as the type that is asked for")
    func access() throws {
        #expect(try row["id"] as Int == 7 && row["id"] as Int8 == 7 && row[0] as Int64 == 7)
        #expect(try row["big"] as Int64 == .max && row["ratio"] as Double == 2)
        #expect(try row["text"] as String? == nil && row["colour"] as String? == "green")
        #expect(try row["data"] as [UInt8] == [0, 255] && row["isOn"] as Bool && row["isOn"] as Value == .integer(1))
        #expect("\(row)" == #"id: 7, big: 9223372036854775807, ratio: 2, text: NULL, data: x'00ff', colour: "green", isOn: 1"#)
    }

    @Test("values: what does not fit is an error that says what to do")
    func mismatches() {
        #expect(
            message { _ = try row["text"] as String }
                == "column text holds NULL, which is not a String: ask for String?, or give it a value with coalesce()")
        #expect(message { _ = try row["big"] as Int32 }.hasPrefix("column big holds the INTEGER 9223372036854775807, which is not a Int32"))
        #expect(
            message { _ = try row["big"] as Double }.hasPrefix("column big holds the INTEGER 9223372036854775807, which is not a Double"))
        #expect(message { _ = try row["id"] as Bool }.hasPrefix("column id holds the INTEGER 7, which is not a Bool"))
        #expect(message { _ = try row["colour"] as [UInt8] }.hasPrefix("column colour holds TEXT"))
        #expect(message { _ = try row["name"] as Int }.hasPrefix("there is no column name: the row has id, big,"))
        #expect(message { _ = try row[7] as Int } == "there is no column 7: the row has 7")
        let doubled = ResultRow(columns: ["a", "a"], values: [.null, .null])
        #expect(message { _ = try doubled["a"] as Int? } == "two columns are named a: give one another name with AS")
    }

    @Test("decoding: a row becomes a struct by its names, or its only value")
    func decoding() throws {
        let expected = Sample(id: 7, big: UInt64(Int64.max), ratio: 2, text: nil, data: [0, 255], colour: .green, isOn: true, missing: nil)
        #expect(try row.decode(Sample.self) == expected)
        let single = ResultRow(columns: ["count(*)"], values: [.integer(3)])
        #expect(try single.decode(Int.self) == 3 && single.decode(UInt64.self) == 3)
        #expect(try ResultRow(columns: ["colour"], values: [.text("red")]).decode(Colour.self) == .red)
        #expect(try ResultRow(columns: ["a"], values: [.null]).decode(String?.self) == nil)
        #expect(message { _ = try row.decode(Int.self) } == "Int is one value, but the row has 7")
        #expect(message { _ = try single.decode(Sample.self) }.contains("there is no column id: the row has count(*)"))
        #expect(message { _ = try ResultRow(columns: ["colour"], values: [.text("blue")]).decode(Colour.self) }.contains("as Colour"))
        struct Nested: Decodable { var id: Sample }
        #expect(
            message { _ = try row.decode(Nested.self) }
                == "column id is one value, which has no parts: read it as a String, and decode that")
    }

    @Test("parameters: literals and variables are what they look like")
    func parameters() {
        let name: String? = nil
        let number = 5
        let positional: Statement.Parameters = [1, "x", 2.5, true, nil, name, number, [1, 2] as [UInt8]]
        #expect(positional == .positional([.integer(1), .text("x"), .real(2.5), .integer(1), .null, .null, .integer(5), .blob([1, 2])]))
        let named: Statement.Parameters = [":id": number, "@name": nil]
        #expect(named == .named([.init(name: ":id", value: .integer(5)), .init(name: "@name", value: .null)]))
        #expect(
            ["DELETE FROM a", Statement("SELECT ?", [1])] as [Statement] == [
                Statement("DELETE FROM a"), Statement("SELECT ?", .positional([.integer(1)])),
            ])
    }

    @Test("parameters: one that would arrive as something else is refused, by name")
    func refusedParameters() async throws {
        let port = try HeldPort()
        let client = try AgentClient("http://\(port.address)")
        let infinite = "parameter 2 is inf, which JSON cannot carry: pass nil or a finite number"
        await #expect(throws: AgentClientError.misuse(infinite)) { try await client.execute("A", [1, Double.infinity]) }
        await #expect(throws: AgentClientError.misuse(infinite)) { try await client.query("A", [1, Double.infinity]).all() }
        let unnamed = "parameter id: write the name as in the SQL, such as \":id\""
        await #expect(throws: AgentClientError.misuse(unnamed)) { for try await _ in client.subscribe("A", ["id": 1]) {} }
    }
}
