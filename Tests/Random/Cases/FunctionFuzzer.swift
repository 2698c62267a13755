import PatinaProtocol
import PatinaStore

/// Calls every SQL function and table-valued function that clients may call with hostile values: in queries, in transactions, in an
/// index and in a generated column, with rows that a client writes and rows that a peer sends.
///
/// What must hold: the process survives, no error is fatal for a store, a merge refuses nothing, the store stays sound, and every row that
/// was accepted can be deleted.
public final class FunctionFuzzer {
    /// What was called, and how it ended.
    public struct Counts {
        public var answered = 0
        public var refused = 0
        /// Calls for rows under an index or a generated column.
        public var inSchemas = 0
        public var names: Set<String> = []

        public var calls: Int { answered + refused }
    }

    public struct Failure: Error, CustomStringConvertible {
        public let description: String
    }

    public let catalog: FunctionCatalog
    public private(set) var counts = Counts()

    private let store: Store
    private let reader: StoreReader
    private let callsOfCase: Int
    private let hasLargeValues: Bool
    private let announce: (String) -> Void
    private var values: HostileValues
    private var parameters: [Value] = []
    private var step = ""
    private var seed: UInt64 = 0

    /// Rows of a result that are read: `generate_series` has billions.
    private static let rowLimit = 200
    /// Instructions of SQLite after which a query is interrupted.
    private static let stepLimit = 200_000
    private static let columns = "id INTEGER PRIMARY KEY NOT NULL, a, b, c"

    /// - Parameters:
    ///   - hasLargeValues: only for a process in which `QueryMemory` has a bound.
    ///   - announce: gets each call before it runs, to report it after a crash.
    public init(callsOfCase: Int = 24, hasLargeValues: Bool = false, announce: @escaping (String) -> Void = { _ in }) throws {
        (self.callsOfCase, self.hasLargeValues, self.announce) = (callsOfCase, hasLargeValues, announce)
        values = HostileValues(random: Random(seed: 0), hasLargeValues: hasLargeValues)
        store = try Self.open(1)
        _ = try store.applySchema([SchemaFile(path: "t.sql", text: "CREATE TABLE t (\(Self.columns)); CREATE INDEX i ON t (a)")])
        _ = try store.transact([Statement("INSERT INTO t VALUES (1, 'a', 2.5, x'00'), (2, NULL, '[]', 0)")])
        _ = try store.transact([Statement("DELETE FROM t WHERE id = 2")])
        reader = try store.makeReader()
        catalog = try FunctionCatalog(reader)
    }

    deinit {
        reader.close()
        store.close()
    }

    private static func open(_ number: UInt64) throws -> Store {
        var options = StoreOptions()
        options.simulated = true
        options.identity = ActorID(high: number << 56 | 0x4000, low: 0x8000_0000_0000_0000)
        options.wallClock = { 1_000_000_000 }
        return try Store(.memory(name: StoreLocation.uniqueName("function-fuzzer")), options: options)
    }

    /// Runs the case of a seed. Consecutive seeds take the functions in turn.
    public func run(seed: UInt64) throws(Failure) {
        self.seed = seed
        values = HostileValues(random: Random(seed: seed), hasLargeValues: hasLargeValues)
        let place = Int(seed % UInt64(caseCount))
        do {
            guard place < catalog.functions.count else { return try query(catalog.tables[place - catalog.functions.count]) }
            let function = catalog.functions[place]
            try query(function)
            if !function.isAggregate { try runInSchema(function) }
        } catch {
            throw Failure(description: "\(step): \(error)")
        }
    }

    /// So many consecutive seeds cover the whole catalog.
    public var caseCount: Int { catalog.functions.count + catalog.tables.count }

    // MARK: Calls

    private func call(_ function: FunctionCatalog.Function, argument: (Int) -> String) -> String {
        let count = function.argumentCount < 0 ? values.random.pick([0, 1, 1, 2, 2, 2, 3, 3, 3, 4, 5]) : function.argumentCount
        let arguments = (0..<count).map(argument)
        if function.name.hasPrefix("->") { return "(\(arguments[0]) \(function.name) \(arguments[1]))" }
        // Some names are keywords.
        return "\"\(function.name)\"(\(arguments.joined(separator: ", ")))"
    }

    /// A parameter, a literal, or the result of another call. Literals are rewritten before they run, and results may be marked as JSON.
    private func argument(_ kind: HostileValues.Kind?, depth: Int = 0) -> String {
        if depth < 2, values.random.chance(12), case let inner = values.random.pick(catalog.functions), !inner.isAggregate {
            return call(inner) { argument(inner.kind(at: $0), depth: depth + 1) }
        }
        let value = values.value(kind)
        if values.random.chance(30), let literal = Self.literal(value) { return literal }
        parameters.append(value)
        return "?\(parameters.count)"
    }

    private static func literal(_ value: Value) -> String? {
        switch value {
        case .null: "NULL"
        case .integer(let number): "\(number)"
        case .real(let number): number.isFinite ? "\(number)" : nil
        case .text(let bytes) where bytes.count < 100 && !bytes.contains(0):
            String(validating: bytes.flatMap { $0 == 39 ? [$0, $0] : [$0] }, as: UTF8.self).map { "'\($0)'" }
        case .text, .blob: nil
        }
    }

    private func begin(_ sql: String) -> Statement {
        defer { parameters = [] }
        let shown = parameters.map { value in
            switch value {
            case .text(let bytes): "\(String(decoding: bytes.prefix(80), as: UTF8.self).debugDescription) (\(bytes.count) bytes)"
            case .blob(let bytes): "\(Array(bytes.prefix(40))) (\(bytes.count) bytes)"
            case .null, .integer, .real: "\(value)"
            }
        }
        step = "seed \(seed): \(sql) with \(shown.joined(separator: ", "))"
        announce(step)
        return Statement(sql, .positional(parameters))
    }

    /// Counts a call. Nil when it was refused with an error that a client may get.
    private func attempt<Result>(_ body: () throws(StoreError) -> Result) throws -> Result? {
        do {
            let result = try body()
            counts.answered += 1
            return result
        } catch {
            if error.isFatal { throw error }
            counts.refused += 1
            return nil
        }
    }

    // MARK: Queries

    private func query(_ function: FunctionCatalog.Function) throws {
        counts.names.insert(function.name)
        for _ in 0..<callsOfCase {
            guard function.isAggregate else {
                try ask("SELECT \(call(function) { argument(function.kind(at: $0)) })", mayWrite: true)
                continue
            }
            let rows = (0..<1 + values.random.below(4)).map { _ in "(\(argument(nil)), \(argument(nil)))" }.joined(separator: ", ")
            let window = values.random.pick([
                "", "", "OVER ()", "OVER (ORDER BY column1 ROWS 1 PRECEDING)", "OVER (ROWS BETWEEN 1 FOLLOWING AND 2 FOLLOWING)",
                "OVER (ORDER BY column2 GROUPS BETWEEN CURRENT ROW AND UNBOUNDED FOLLOWING EXCLUDE TIES)",
            ])
            let text = call(function) { values.random.chance(70) ? "column\($0 % 2 + 1)" : argument(nil) }
            try ask("SELECT \(text) \(window) FROM (VALUES \(rows))", mayWrite: true)
        }
    }

    private func query(_ table: FunctionCatalog.TableFunction) throws {
        counts.names.insert(table.name)
        let isOfJSON = table.name.contains("json") || table.name.contains("unnest")
        // Most pragmas are refused at once, and would otherwise get most of the calls.
        for _ in 0..<(table.name.hasPrefix("pragma_") ? callsOfCase / 4 : callsOfCase * 4) {
            let given = (0..<values.random.below(min(3, table.parameterCount) + 1)).map {
                argument(isOfJSON ? ($0 == 0 || table.parameterCount > 2 ? .json : .path) : nil)
            }
            let conditions = (0..<values.random.pick([0, 0, 1, 2])).map { _ in
                " AND \"\(values.random.pick(table.columns))\" \(values.random.pick(["=", "=", "<", ">", ">=", "IS"])) \(argument(nil))"
            }
            try ask("SELECT * FROM \(table.name)(\(given.joined(separator: ", "))) WHERE 1\(conditions.joined())", mayWrite: false)
        }
    }

    private func ask(_ sql: String, mayWrite: Bool) throws {
        let statement = begin(sql)
        if mayWrite, values.random.chance(15) {
            _ = try attempt { () throws(StoreError) in try store.transact([statement]) }
            return
        }
        let bound = InstructionLimit(maximum: Self.stepLimit)
        bound.begin(on: reader.interrupter)
        defer { bound.end(on: reader.interrupter) }
        _ = try attempt { () throws(StoreError) in
            try QueryMemory.counted { () throws(StoreError) in
                try reader.interrupter.watching { () throws(StoreError) in
                    let cursor = try reader.prepare(statement)
                    defer { cursor.finish() }
                    for _ in 0..<Self.rowLimit { if try cursor.nextCells() == nil { break } }
                }
            }
        }
    }

    // MARK: Indexes and generated columns

    private func runInSchema(_ function: FunctionCatalog.Function) throws {
        let expression = call(function) { ["a", "b", "c"][$0 % 3] }
        let table = "CREATE TABLE t (\(Self.columns)"
        let schema = values.random.pick([
            "\(table)); CREATE INDEX i ON t (\(expression))", "\(table)); CREATE INDEX i ON t (id, a) WHERE \(expression)",
            "\(table), g AS (\(expression)) STORED)", "\(table), g AS (\(expression))); CREATE INDEX i ON t (g)",
        ])
        let (node, peer) = (try Self.open(2), try Self.open(3))
        defer { for one in [node, peer] { one.close() } }
        _ = begin(schema)
        do { _ = try node.applySchema([SchemaFile(path: "t.sql", text: schema)]) } catch {
            // A function that is not deterministic, or has other arguments.
            if error.isFatal { throw error }
            return
        }
        // The peer accepts every row, as during the rollout of a schema.
        _ = try peer.applySchema([SchemaFile(path: "t.sql", text: table + ")")])
        values = HostileValues(random: values.random, hasLargeValues: false)
        for _ in 0..<callsOfCase {
            let key = values.random.below(8)
            parameters = (0..<3).map { values.value(function.kind(at: $0)) }
            let write = begin(
                "/* \(schema) */ INSERT INTO t (id, a, b, c) VALUES (\(key), ?1, ?2, ?3) ON CONFLICT DO UPDATE SET a = ?1, b = ?2, c = ?3")
            counts.inSchemas += 1
            if values.random.chance(50) {
                _ = try attempt { () throws(StoreError) in try node.transact([write]) }
            } else {
                try merge(try peer.transact([write]), into: node)
                counts.answered += 1
            }
        }
        _ = begin("/* \(schema) */ the check, and the deletion of all rows")
        if let problem = try node.verify().first { throw Failure(description: problem) }
        try merge(try peer.transact([Statement("DELETE FROM t WHERE id % 2")]), into: node)
        do { _ = try node.transact([Statement("DELETE FROM t WHERE id >= 0")]) } catch {
            // A merge has no budget, so it may have made an index entry that is larger than a client's budget.
            guard case .busy = error else { throw error }
        }
    }

    private func merge(_ outcome: TransactionOutcome, into node: Store) throws {
        let result = node.perform(.apply(chunks: outcome.chunks, empties: []))
        guard case .applied(_, let refused) = result, refused.isEmpty else { throw Failure(description: "the merge answered \(result)") }
    }
}
