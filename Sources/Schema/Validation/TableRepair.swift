import PatinaCore
import PatinaSQLite

/// All violations of a declared table, and corrected statements for it. The rules are applied repeatedly until the text passes.
struct TableRepair {
    struct Index {
        var name: String
        var text: [UInt8]
    }

    /// The violations of all rounds, with offsets into the original text.
    private(set) var findings: [SchemaRules.Finding] = []
    /// The corrected text; nil if it cannot be corrected automatically.
    private(set) var text: [UInt8]?
    /// The given indexes, followed by those that replace UNIQUE constraints.
    private(set) var indexes: [Index]

    /// One correction may reveal another violation. At most five rules depend on each other.
    private static let rounds = 8

    /// - Parameters:
    ///   - text: a CREATE TABLE that SQLite accepts.
    ///   - isTaken: whether a table or index with that name exists.
    init(_ text: [UInt8], name: String, indexes: [Index], _ scratch: ScratchSchema, isTaken: (String) -> Bool) throws(StoreError) {
        self.indexes = indexes
        let first = TableSyntax(text)
        var text = text
        for round in 0..<Self.rounds {
            do throws(StoreError) {
                try scratch.run(text)
                for index in self.indexes { try scratch.run(index.text) }
            } catch {
                if error.isFatal { throw error }
                try scratch.clear(name)
                return
            }
            guard let shape = try scratch.connection.shape(of: name) else { return }
            let rules = try SchemaRules(shape, text: text, scratch.connection)
            try scratch.clear(name)
            if rules.findings.isEmpty {
                self.text = text
                return
            }
            for var finding in rules.findings where !findings.contains(where: { $0.message === finding.message }) {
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
        while isTaken(name) || indexes.contains(where: { folded($0.name) === folded(name) }) {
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
