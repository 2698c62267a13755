import PatinaCore
import PatinaSQLite

/// An empty database for validating one table at a time, so that the cost per table does not grow with the size of the schema.
struct ScratchSchema {
    let connection: Connection

    init() throws(StoreError) {
        connection = try Connection.scratch()
        // As merging does.
        try connection.execute("PRAGMA ignore_check_constraints = ON")
    }

    func run(_ text: [UInt8]) throws(StoreError) {
        let text = SQLRewriter.withoutDigitSeparators(try SQLRewriter.fit(text, isSchema: true)?.text ?? text)
        if let reason = AllowedSQL.refusal(ofSchema: text) { throw .statementRefused(message: reason, sql: "") }
        try connection.prepareNext(text, from: 0).statement?.run()
    }

    /// Drops the table if it exists.
    func clear(_ table: String) throws(StoreError) { try connection.execute("DROP TABLE IF EXISTS \(quoted(table))") }

    func close() { connection.close() }
}

extension ScratchSchema {
    /// Recreates an index without repeated columns, which do not affect its order. With such an index, SQLite (3.40.1 and others) finds no
    /// row for `(a, b) IN (SELECT …)`.
    /// - Parameter index: an index that was just created in this database.
    func withoutRepetitions(_ index: TableDraft.Index) throws(StoreError) -> TableDraft.Index {
        let entries = try connection.statement("SELECT cid, coll FROM pragma_index_xinfo(?1) WHERE key = 1 ORDER BY seqno")
        try entries.bind(1, text: index.name)
        var known: Set<String> = []
        var isRepeated: [Bool] = []
        while try entries.step() {
            // Expressions have no number.
            let isNew = entries.integer(0) < -1 || known.insert("\(entries.integer(0)) \(folded(entries.text(1)))").inserted
            isRepeated.append(!isNew)
        }
        let items = SQLScanner.definitions(of: index.text)
        guard isRepeated.contains(true), items.count == isRepeated.count, let first = items.first, let last = items.last else {
            return index
        }
        let kept = zip(items, isRepeated).filter { !$0.1 }.map { String(decoding: index.text[$0.0.range], as: UTF8.self) }
        var plain = index
        plain.text =
            index.text[..<first.range.lowerBound] + Array(kept.joined(separator: ", ").utf8) + index.text[last.range.upperBound...]
        try connection.execute("DROP INDEX \(quoted(index.name))")
        try run(plain.text)
        return plain
    }
}
