import PatinaCore
import PatinaSQLite

/// The result of validating schema files without a database or an agent, as `patina schema check` does.
public struct SchemaCheck: Sendable {
    /// A declared table.
    public struct Table: Hashable, Sendable {
        public var name: String
        public var file: String
        /// The line on which the table is declared, counting from 1.
        public var line: Int
        /// The columns of the primary key, in its order. Empty when it has none, which only the shared schema accepts.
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
        let script = try SchemaScript.validate(files)
        refusal = script.refusal
        let refused = BytewiseSet(script.refusal?.violations.compactMap(\.table) ?? [])
        tables = script.tables.map { table in
            Table(
                name: table.shape.name, file: table.file, line: table.line, key: table.shape.keyColumns.map(\.name),
                notes: MergeNotes.notes(on: table.shape), isAccepted: !refused.contains(table.shape.name))
        }
        mended = script.refusal == nil ? files : script.repairedFiles
        remaining = script.refusal == nil ? nil : try SchemaScript.validate(mended).refusal
    }

    /// Applies the rules of the shared schema. They accept more, but stop at the first error and suggest no corrections.
    package init(shared files: [SchemaFile]) throws(StoreError) {
        let strict = try SchemaCheck(files)
        if strict.refusal == nil, try SchemaSeed(files) == nil {
            self = strict
            return
        }
        mended = files
        let (schema, places): (DeclaredSchema, BytewiseDictionary<(file: String, line: Int)>)
        do throws(StoreError) { (schema, places) = (try DeclaredSchema(files: files), SchemaSeed.places(in: files)) } catch {
            guard case .schema(let file, let line, let message) = error else { throw error }
            let found = SchemaRefusal(violations: [SchemaRefusal.Violation(file: file, line: line, message: message)], rewrites: [])
            (tables, refusal, remaining) = ([], found, found)
            return
        }
        let order = files.flatMap(\.tableNames).map(folded)
        tables = schema.tables.sorted { order.bytewiseIndex(of: $0.id) ?? 0 < order.bytewiseIndex(of: $1.id) ?? 0 }.map { table in
            var notes = table.hasHiddenKey ? ["no primary key: every INSERT creates a distinct row"] : []
            for rule in table.rules where table.localOnly(rule) != nil {
                notes.append("\(rule.name): needs db.constraints = \"local\", and is enforced for local writes only")
            }
            return Table(
                name: table.name, file: places[table.id]?.file ?? "", line: places[table.id]?.line ?? 1,
                key: table.keyColumns.map(\.name), notes: notes, isAccepted: true)
        }
        (refusal, remaining) = (nil, nil)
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
                "\(shape.keyColumns[0].name): an INSERT without it gets a number that no other node generates; the numbers are "
                    + "not consecutive")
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
            case .random:
                notes.append("\(column.name): the default is generated by the INSERT; rows from before the column get no generated value")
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
