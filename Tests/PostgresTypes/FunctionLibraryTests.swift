import PatinaCore
import PatinaPostgresTypes
import Testing

/// The answers of the functions are compared with PostgreSQL's by scripts/e2e/postgres_random.py. These tests cover failures and limits.
@Suite struct FunctionLibraryTests {
    private let library = FunctionLibrary.standard

    private func call(_ name: String, _ texts: String..., context: FunctionContext = FunctionContext()) -> String {
        outcome {
            let function = try library.resolve(function: name, texts.map { _ in .unknown })
            return try printed(function.call(zip(texts, function.argumentTypes).map(parsed), context), function.resultType)
        }
    }

    @Test(
        arguments: rows(
            """
            int2 | + | int8 | bigint
            int4 | + | numeric | numeric
            int4 | * | float4 | double precision
            date | + | unknown | 42725
            date | - | unknown | integer
            unknown | || | int4 | text
            int4[] | || | int8 | bigint[]
            text | = | int4 | 42883
            json | = | json | 42883
            point | = | point | 0A000
            """))
    func operatorsResolveAsInPostgreSQL(row: [String]) {
        #expect(outcome { try library.resolve(operator: row[1], type(row[0]), type(row[2])).resultType.sqlName } == row[3])
    }

    @Test func resultsAndWorkAreBounded() {
        #expect(call("repeat", "ab", "2147483647") == "54000")
        #expect(call("lpad", "a", "2147483647") == "54000")
        #expect(call("format", "%2000000000s", "a") == "54000")
        #expect(call("replace", String(repeating: "a", count: 5000), "a", String(repeating: "b", count: 5000)) == "54000")
        #expect(call("jsonb_pretty", String(repeating: "[", count: 100_000)) == "54001")
        #expect(call("regexp_match", "a", String(repeating: "(?:", count: 1000)) == "54001")
        #expect(call("regexp_match", "a", "((a{255}){255}){255}") == "2201B")
        // A matcher that backtracks would need 2^200 steps.
        #expect(call("regexp_match", String(repeating: "a", count: 200), "(a*)*b") == "NULL")
    }

    @Test(arguments: ["jsonb_set", "jsonb_insert"]) func pathsHaveOneDimension(function: String) {
        #expect(call(function, "{}", "{{a},{b}}", "1", "true") == "2202E")
    }

    @Test func ambiguousGroupsAreRefused() {
        #expect(call("regexp_match", "weeknights", "(week|wee)(night|knights)") == "{wee,knights}")
        #expect(call("regexp_match", "ab", "(a|ab)(b?)") == "0A000")
        #expect(call("regexp_match", "ab", "(?:(a)|b)*") == "0A000")
        #expect(call("regexp_replace", "ab", "(a|ab)(b?)", "x") == "x")
    }

    @Test func aLongMatchCanBeCancelled() {
        let context = FunctionContext()
        // The first check precedes the call.
        var checks = 0
        context.checkInterrupt = {
            checks += 1
            if checks > 1 { throw PostgresError("57014", "canceled") }
        }
        #expect(call("regexp_match", String(repeating: "a", count: 1000), "(a|aa){50}b", context: context) == "57014")
    }

    private func samples() throws -> [PostgresType: [Value]] {
        var samples: [PostgresType: [Value]] = [.json: [.text(#" {"a": "\ud800"} "#), .text("[1e999999]")]]
        for row in Samples.ascending { samples[try type(row[0])] = try row.dropFirst().map { try parsed($0, type(row[0])) } }
        return samples
    }

    private func run(_ function: BoundFunction, _ values: [Value], _ context: FunctionContext) throws -> [Value] {
        if function.returnsRows { return try function.rows(values, context)() ?? [] }
        guard case .aggregate(let make) = function.function.body else { return [try function.call(values, context)] }
        var accumulator = make()
        for _ in 0..<2 { try accumulator.add(function.arguments(values, context)) }
        return [try accumulator.result(function.arguments([], context))]
    }

    /// An overflow would stop the test process.
    @Test func functionsAndCastsSurviveExtremeValues() throws {
        let (samples, context) = (try samples(), FunctionContext())
        context.settings.timeZone = try .named("Pacific/Kiritimati")
        let polymorphic: [PostgresType: PostgresType] = [.anyarray: .int4Array, .anycompatiblearray: .int4Array]
        var functions: [BoundFunction] = library.names.flatMap(library.functions(named:)).compactMap { function in
            try? library.resolve(function: function.name, function.parameters.map { samples[$0] != nil ? $0 : polymorphic[$0] ?? .int4 })
        }
        functions.removeAll { ["<", ">", "<=", ">=", "<>"].contains($0.function.name) }
        for source in samples.keys {
            for target in samples.keys {
                if case .call(let cast) = FunctionLibrary.cast(from: source, to: target, .explicit) { functions.append(cast) }
            }
        }
        var results = 0
        for function in functions {
            let choices = function.argumentTypes.map { samples[$0] ?? [.null] }
            let combinations = choices.reduce(1) { $0 * $1.count }
            for round in 0..<min(combinations, 60) {
                var rest = round * 7919
                let values = choices.map { choice in
                    defer { rest /= choice.count }
                    return choice[rest % choice.count]
                }
                guard let row = try? run(function, values, context) else { continue }
                for (value, column) in zip(row, function.columns) where value != .null {
                    #expect(throws: Never.self, "\(function.function.name) \(values)") { try column.type.binary(value, context) }
                    _ = try printed(value, column.type, context)
                    results += 1
                }
            }
        }
        #expect(results > 5000)
    }
}
