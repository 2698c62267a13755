import PatinaSQLite

/// The result of validating schema files without a database or an agent, as `patina schema check` does.
public struct SchemaCheck: Sendable {
    /// A declared table.
    public struct Table: Hashable, Sendable {
        public var name: String
        public var file: String
        /// Where it is declared. From 1.
        public var line: Int
        /// The columns of the primary key, in its order. Empty when it has none, which is refused.
        public var key: [String]
        /// Notes on how parts of the declaration behave under replication.
        public var notes: [String]
        /// False if the table has a violation.
        public var isAccepted: Bool
    }

    /// In declaration order, without tables that SQLite cannot parse.
    public let tables: [Table]
    /// Nil when everything is accepted.
    public let refusal: SchemaRefusal?
    /// The files with each refused statement corrected or removed, where that is possible.
    public let mended: [SchemaFile]
    /// The problems that remain in the corrected files; nil if there are none.
    public let remaining: SchemaRefusal?

    /// Throws only if SQLite runs out of memory.
    public init(_ files: [SchemaFile]) throws(StoreError) {
        let script = try SchemaScript.judge(files)
        refusal = script.refusal
        let refused = Set(script.refusal?.violations.compactMap(\.table) ?? [])
        tables = script.tables.map { table in
            Table(
                name: table.shape.name, file: table.file, line: table.line, key: table.shape.keyColumns.map(\.name),
                notes: MergeNotes.notes(on: table.shape), isAccepted: !refused.contains(table.shape.name))
        }
        mended = script.refusal == nil ? files : script.mendedFiles
        remaining = script.refusal == nil ? nil : try SchemaScript.judge(mended).refusal
    }
}

/// Produces notes on table features that behave differently when several nodes write.
enum MergeNotes {
    static func notes(on shape: TableShape) -> [String] {
        let syntax = TableSyntax(Array(shape.sql.utf8))
        let clauses = syntax.definitions.flatMap(\.clauses)
        var notes: [String] = []
        if shape.isRowidAlias {
            notes.append(
                "\(shape.keyColumns[0].name): an INSERT without it gets a number that no other node gives; they do not count up one by one")
        }
        if clauses.contains(where: { $0.kind == .check }) {
            notes.append("CHECK: enforced for local writes, never for those of other nodes")
        }
        if clauses.contains(where: { $0.kind == .references || $0.kind == .foreignKey }) {
            notes.append("REFERENCES: declared, not enforced; ON DELETE and ON UPDATE do nothing")
        }
        if clauses.contains(where: \.hasConflictClause) { notes.append("ON CONFLICT: acts on local statements only") }
        for column in shape.replicatedColumns {
            guard let text = column.defaultText, let kind = DefaultKind(text) else { continue }
            switch kind {
            case .time: notes.append("\(column.name): the default is the time of the INSERT; rows from before the column show 1970-01-01")
            case .random: notes.append("\(column.name): the default is made by the INSERT; rows from before the column show none")
            }
        }
        return notes
    }

    /// The kinds of non-deterministic defaults.
    private enum DefaultKind {
        case time, random

        init?(_ text: String) {
            let words = SQLScanner.words(of: Array(text.utf8))
            if words.contains(where: { $0 == "RANDOM" || $0 == "RANDOMBLOB" }) {
                self = .random
            } else if words.contains(where: { $0.hasPrefix("CURRENT_") || Self.clocks.contains($0) }) {
                self = .time
            } else {
                return nil
            }
        }

        private static let clocks = ["DATE", "TIME", "DATETIME", "JULIANDAY", "UNIXEPOCH", "STRFTIME"]
    }
}
