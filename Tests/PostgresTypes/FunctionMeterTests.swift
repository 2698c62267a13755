import PatinaCore
import PatinaPostgresTypes
import Testing

/// The budget of the whole process is tested on agents, by scripts/e2e/postgres_budget.py.
@Suite struct FunctionMeterTests {
    private let context = FunctionContext()

    private func megabyte() throws -> Value {
        try FunctionLibrary.standard.resolve(function: "repeat", [.text, .int4]).call([.text("x"), .integer(1 << 20)], context)
    }

    /// Evaluates a stored expression that makes `calls` calls in turn, each with `operands` megabytes.
    private func stored(calls: Int = 1, operands: Int) -> String {
        let count = BoundFunction("count", [], .int4) { .integer(Int64($0.count)) }
        return outcome {
            try FunctionMeter.stored {
                for _ in 0..<calls { _ = try count.call(context) { try (0..<operands).map { _ in try megabyte() } } }
                return "done"
            }
        }
    }

    @Test("function meter: operands count together until their call returns")
    func operands() {
        #expect(stored(operands: 70) == "54000")
        #expect(stored(calls: 7, operands: 10) == "done")
    }

    @Test("function meter: the work of a stored expression is limited for each row")
    func work() {
        #expect(stored(calls: 300, operands: 1) == "54000")
        for _ in 0..<2 { #expect(stored(calls: 150, operands: 1) == "done") }
    }

    @Test("function meter: a pattern costs the same whether or not it is cached")
    func cachedPattern() throws {
        let match = try FunctionLibrary.standard.resolve(function: "regexp_match", [.text, .text])
        let arguments: [Value] = [.text("b"), .text(String(repeating: "a", count: 2_000))]
        for _ in 0..<2 { #expect(try FunctionMeter.scope(limits: .init(bytes: 5_000)) { try match.call(arguments, context) } == .null) }
    }

    @Test("function meter: a stored value is not blamed for a limit")
    func loading() throws {
        let column = StoredType(declared: "JSON TEXT", annotated: try type("text[]"))
        let value = Value.text("[" + String(repeating: "\"a\",", count: 1_000) + "\"a\"]")
        #expect(throws: FunctionMeter.LimitExceeded.self) {
            try FunctionMeter.scope(limits: .init(bytes: 20_000)) { try column.load(value) }
        }
        #expect(try PostgresArray(decoding: column.load(value)).elements.count == 1_001)
    }
}
