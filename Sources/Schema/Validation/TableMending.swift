import PatinaCore
import PatinaSQLite

/// An empty database to try things out in, one table at a time: what that costs does not depend on how many tables a schema has.
struct TableBench {
    let connection: Connection

    init() throws(StoreError) {
        connection = try Connection.scratch()
        // As merging does.
        try connection.execute("PRAGMA ignore_check_constraints = ON")
    }

    func run(_ text: [UInt8]) throws(StoreError) {
        let text = try NewerCalls.fit(text, isSchema: true)?.text ?? text
        if let reason = AllowedSQL.refusal(ofSchema: text) { throw .statementRefused(message: reason, sql: "") }
        try connection.prepareNext(text, from: 0).statement?.run()
    }

    /// Takes the table away that was tried, if it is there.
    func clear(_ table: String) throws(StoreError) { try connection.execute("DROP TABLE IF EXISTS \(quoted(table))") }

    func close() { connection.close() }
}

/// Everything that is wrong with a declared table, and the statements that are accepted instead.
struct TableMending {
    struct Index {
        var name: String
        var text: [UInt8]
    }

    /// Of all rounds; the offsets are those of the first text.
    private(set) var findings: [SchemaRules.Finding] = []
    /// The accepted text; nil when a person has to think about it.
    private(set) var text: [UInt8]?
    /// The indexes that were given, and behind them those that constraints became.
    private(set) var indexes: [Index]

    /// To mend one thing may show another. Five rules depend on each other at most.
    private static let rounds = 8

    /// - Parameters:
    ///   - text: a CREATE TABLE that SQLite accepts.
    ///   - isTaken: tells whether there is a table or index of that name.
    init(_ text: [UInt8], name: String, indexes: [Index], _ bench: TableBench, isTaken: (String) -> Bool) throws(StoreError) {
        self.indexes = indexes
        let first = TableSyntax(text)
        var text = text
        for round in 0..<Self.rounds {
            do throws(StoreError) {
                try bench.run(text)
                for index in self.indexes { try bench.run(index.text) }
            } catch {
                if error.isFatal { throw error }
                try bench.clear(name)
                return
            }
            guard let shape = try bench.connection.shape(of: name) else { return }
            let rules = try SchemaRules(shape, text: text, bench.connection)
            try bench.clear(name)
            if rules.findings.isEmpty {
                self.text = text
                return
            }
            for var finding in rules.findings where !findings.contains(where: { $0.message == finding.message }) {
                if round > 0 { finding.offset = finding.column.flatMap { first.definition(of: $0)?.range.lowerBound } ?? 0 }
                findings.append(finding)
            }
            if rules.editor.isUnchanged, rules.relaxedIndexes.isEmpty { return }
            text = rules.editor.result()
            for place in self.indexes.indices where rules.relaxedIndexes.contains(self.indexes[place].name) {
                self.indexes[place].text = Self.relaxed(self.indexes[place].text)
            }
            for new in rules.newIndexes { add(new.columns, new.text, to: name, isTaken: isTaken) }
        }
    }

    private mutating func add(_ columns: [String], _ items: String, to table: String, isTaken: (String) -> Bool) {
        let base = ([table] + columns).joined(separator: "_")
        var name = base
        var number = 2
        while isTaken(name) || indexes.contains(where: { folded($0.name) == folded(name) }) {
            name = "\(base)_\(number)"
            number += 1
        }
        let text = "CREATE INDEX \(quotedIfNeeded(name)) ON \(quotedIfNeeded(table)) (\(items))"
        indexes.append(Index(name: name, text: Array(text.utf8)))
    }

    /// Takes the word UNIQUE out of a CREATE UNIQUE INDEX.
    private static func relaxed(_ text: [UInt8]) -> [UInt8] {
        let tokens = SQLScanner.tokens(of: text)
        guard tokens.count > 2 else { return text }
        return Array(text[..<tokens[1].range.lowerBound] + text[tokens[2].range.lowerBound...])
    }
}
