import Foundation
import PatinaProtocol
import PatinaStore

/// One case of non-interference: three databases with the same random tables of a token, and with others that it has no right to. In
/// the second these have other columns and rows than in the first, and the third has none. Their owner writes them all the time, in the
/// same commits and under the same idempotency keys. Some cases have views and triggers of another program.
///
/// What must hold: each statement of the token gets the same rows, counts and errors from all three; no answer names another table unless
/// the statement did; and what it does with its own table alone is not forbidden.
package final class RightsCase {
    package struct Outcome: Sendable {
        package var verdict = RandomCase.Verdict.held
        /// Statements of the token that got a result, and those that were forbidden.
        package var answered = 0
        package var forbidden = 0
    }

    private struct Problem: Error { var text: String }

    private struct World {
        let store: Store
        let reader: StoreReader
        /// Writes the other tables.
        var owner: StatementMaker?
    }

    private static let steps = 120

    private let seed: UInt64
    private var random: Random
    private let bearer: Bearer
    private let folder: URL
    private var worlds: [World] = []
    private var log: [String] = []
    private var outcome = Outcome()

    /// - Parameter leaks: the token may read one of the other tables after all, so that the case has to fail.
    package static func run(seed: UInt64, leaks: Bool = false) -> Outcome {
        let run = RightsCase(seed, leaks: leaks)
        defer { run.close() }
        do { try run.run() } catch {
            let lines = ["seed \(seed): \((error as? Problem)?.text ?? "\(error)")"] + run.log
            run.outcome.verdict = .failed(lines.joined(separator: "\n  "))
        }
        return run.outcome
    }

    private init(_ seed: UInt64, leaks: Bool) {
        self.seed = seed
        random = Random(seed: seed)
        folder = FileManager.default.temporaryDirectory.appendingPathComponent("patina-rights-\(seed)-\(UUID().uuidString)")
        var rights = Rights(name: "token")
        let views = ProbeMaker.views.filter { $0 != "other_view" }
        rights.read = .named((["t1", "t5"] + views + (leaks ? ["t3"] : [])).sorted())
        rights.write = .named(["t2", "t5"])
        bearer = Bearer(rights)
    }

    private func close() {
        for world in worlds {
            world.reader.close()
            world.store.close()
        }
        try? FileManager.default.removeItem(at: folder)
    }

    // MARK: Databases

    private func schema(_ tables: [TableDefinition]) -> [SchemaFile] {
        let text = tables.flatMap(\.sql).joined(separator: ";\n").replacing("REFERENCES elsewhere", with: "REFERENCES t3")
        return [SchemaFile(path: "schema.sql", text: text + ";\n")]
    }

    /// One that is accepted, and the same in each database.
    private func table(_ number: Int, _ maker: inout SchemaMaker) throws -> TableDefinition {
        while true {
            var table = maker.table(number: number)
            if number == 5, random.chance(30) { table.constraints.append("FOREIGN KEY (\(table.keys[0].name)) REFERENCES t3") }
            if !table.columns.contains(where: \.dependsOnTime), try SchemaCheck(schema([table])).refusal == nil { return table }
        }
    }

    private func open(_ own: [TableDefinition], _ others: [TableDefinition], foreign: [String], rows: [[Statement]]) throws {
        var options = StoreOptions()
        options.identity = ActorID(high: 1 << 56 | 0x4000, low: 0x8000_0000_0000_0000)
        options.wallClock = { 1_700_000_000_000_000_000 }
        options.cacheKiB = 1_024
        options.writeLog = seed % 2 == 0 ? .seconds(60) : nil
        let path = folder.appendingPathComponent("\(worlds.count).db").path
        let store = try Store(.file(path), options: options)
        let owner = others.isEmpty ? nil : StatementMaker(others, random.fork("owner", UInt64(worlds.count)))
        worlds.append(World(store: store, reader: try store.makeReader(), owner: owner))
        _ = try store.applySchema(schema(others))
        _ = try store.applySchema(schema(others + own))
        log.append(schema(others + own)[0].text)
        for statements in rows { _ = try? store.transact(statements) }
        let plain = try PlainDatabase(path: path)
        for sql in foreign + (others.isEmpty ? [] : ["CREATE VIEW other_view AS SELECT * FROM t3"]) { try plain.run(sql) }
    }

    private func foreignObjects() -> [String] {
        [
            "CREATE VIEW own_view AS SELECT * FROM t1", "CREATE VIEW prying_view AS SELECT * FROM t3",
            "CREATE VIEW second_view AS SELECT count(*) FROM prying_view",
            "CREATE VIEW joining_view AS SELECT count(*) FROM (SELECT 1 AS id) NATURAL JOIN t3",
            "CREATE VIEW schema_view AS SELECT count(*) FROM (SELECT 't3' AS name) NATURAL JOIN pragma_table_list",
            "CREATE TRIGGER prying AFTER \(random.pick(["INSERT", "UPDATE", "DELETE"])) ON \(random.pick(["t5", "t2"])) BEGIN "
                + random.pick([
                    "DELETE FROM t3", "SELECT RAISE(ABORT, 'rows') FROM t3", "SELECT 1 FROM t1",
                    "SELECT RAISE(ABORT, 'there') FROM (SELECT 't3' AS name) NATURAL JOIN sqlite_schema",
                ]) + "; END",
        ].filter { _ in random.chance(50) }
    }

    // MARK: Statements

    private func run() throws {
        try FileManager.default.createDirectory(at: folder, withIntermediateDirectories: true)
        var maker = SchemaMaker(random.fork("schema"))
        let own = try [5, 1, 2].map { try table($0, &maker) }
        let others = try [[3, 4], [3], []].map { (numbers: [Int]) in try numbers.map { try table($0, &maker) } }
        let foreign = random.chance(60) ? foreignObjects() : []
        log += foreign
        // The owner's keys count the rows of all tables, and the manual says so.
        var filler = StatementMaker(own, random.fork("rows"))
        let rows = (0..<8).map { _ in filler.make() }.filter { !$0.makesKeysUp }.map(\.statements)
        for tables in others { try open(own, tables, foreign: foreign, rows: rows) }
        var probes = ProbeMaker(random: random.fork("probes"), own: own, others: others[0] + others[1])
        var (plain, anywhere) = (StatementMaker([own[0]], random.fork("own")), StatementMaker(own + others[0], random.fork("anywhere")))
        for step in 0..<Self.steps {
            switch random.below(10) {
            case 0:
                let statements = plain.make().statements
                let isForbidden = try transact(statements, step: step)
                if isForbidden, !foreign.contains(where: { $0.contains("TRIGGER") }) { throw Problem(text: "forbidden: \(statements)") }
            case 1: try transact(anywhere.make().statements, step: step)
            default:
                let statement = Statement(probes.make())
                try query(statement)
                try transact([statement], step: step)
            }
        }
        for table in own { try query(Statement("SELECT * FROM \(table.name)")) }
    }

    private func query(_ statement: Statement) throws {
        var answers: [Result<String, StoreError>] = []
        for world in worlds {
            // So that the caches have it.
            if let cursor = try? world.reader.prepare(statement) { cursor.finish() }
            answers.append(
                Result { () throws(StoreError) in
                    let cursor = try world.reader.prepare(statement, by: bearer)
                    var rows: [[Value]] = []
                    while let row = try cursor.next() { rows.append(row) }
                    return Self.text(ReturnedRows(columns: cursor.columns, rows: rows))
                })
        }
        try compare(answers, of: [statement], "query")
    }

    /// True when it is forbidden.
    @discardableResult
    private func transact(_ statements: [Statement], step: Int) throws -> Bool {
        var answers: [Result<String, StoreError>] = []
        let (key, isShared) = (random.chance(20) ? RequestKey("key \(step)") : nil, random.chance(40))
        for index in worlds.indices {
            var group = [SharedTransaction(statements, key: key, by: bearer)]
            if isShared, var before = worlds[index].owner?.make().statements {
                if step % 40 == 0 { before = [Statement("ANALYZE t3")] }
                group.insert(SharedTransaction(before, key: key), at: 0)
            }
            let results = worlds[index].store.transactTogether { group.isEmpty ? nil : group.removeFirst() }
            answers.append(
                results[results.count - 1].map { outcome in
                    "\(outcome.isRepeated) " + outcome.results.map { "\($0.rowsAffected) \($0.rows.map(Self.text) ?? "")" }.joined()
                })
        }
        return try compare(answers, of: statements, "transaction")
    }

    private static func text(_ returned: ReturnedRows) -> String {
        let rows = returned.rows.map { row in
            row.map { if case .text(let bytes) = $0 { "'\(String(decoding: bytes, as: UTF8.self))'" } else { "\($0)" } }
        }
        return "\(returned.columns) \(rows)"
    }

    @discardableResult
    private func compare(_ answers: [Result<String, StoreError>], of statements: [Statement], _ kind: String) throws -> Bool {
        let (texts, shown) = (statements.map(\.sql).joined(separator: "; "), answers.map { "\($0)" }.joined(separator: "\n  "))
        // No listener exposes the SQL of an error. The SQL as it was run may contain the number of a table.
        let told = answers.map { answer in
            answer.mapError { error -> StoreError in
                guard case .sqlite(let code, let message, _) = error else { return error }
                return .sqlite(code: code, message: message, sql: nil)
            }
        }
        guard told.allSatisfy({ $0 == told[0] }) else { throw Problem(text: "answers to a \(kind) differ\n  \(texts)\n  \(shown)") }
        for name in ["t3", "t4"] where shown.contains(name) && !texts.lowercased().contains(name) {
            throw Problem(text: "the answer to a \(kind) names another table\n  \(texts)\n  \(shown)")
        }
        guard case .failure(let error) = answers[0] else {
            outcome.answered += 1
            return false
        }
        if error.isFatal { throw Problem(text: "a \(kind) broke the store\n  \(texts)\n  \(shown)") }
        if error.isForbidden { outcome.forbidden += 1 }
        return error.isForbidden
    }
}
