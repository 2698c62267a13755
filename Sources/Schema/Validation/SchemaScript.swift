import PatinaCore
import PatinaSQLite
import Synchronization

/// The validated tables and indexes that a set of schema files declares.
///
/// The files are never run on a real database. Only their CREATE TABLE and CREATE INDEX statements are run, in a scratch database, one
/// table at a time.
package struct SchemaScript {
    package struct Declaration {
        package var shape: TableShape
        package var file: String
        package var line: Int
        /// The line of each column, by name, where it is known.
        var columnLines: BytewiseDictionary<Int>
        /// The text of each column's definition, by name.
        var columnTexts: BytewiseDictionary<String>

        package func error(_ message: String, column: String? = nil) -> StoreError {
            .schema(file: file, line: column.flatMap { columnLines[$0] } ?? line, message: message)
        }
    }

    /// The tables, in the order of their declaration.
    package var tables: [Declaration] = []
    /// Tables that `DROP TABLE IF EXISTS` names and that no file declares.
    package private(set) var droppedTables: [(name: String, file: String, line: Int)] = []
    /// Where each index was declared, by name.
    package private(set) var indexPlaces: BytewiseDictionary<(file: String, line: Int)> = [:]
    /// Nil when everything is accepted.
    package private(set) var refusal: SchemaRefusal?
    /// The files with each refused statement corrected or removed, where that is possible.
    private(set) var repairedFiles: [SchemaFile] = []

    /// A cache of the most recently accepted files, because most reloads and starts use the same ones.
    private static let accepted = Mutex<[(files: [SchemaFile], script: SchemaScript)]>([])
    private static let acceptedLimit = 4

    /// Throws `StoreError.refusedSchema` with everything that is wrong.
    package init(_ files: [SchemaFile]) throws(StoreError) {
        if let known = Self.accepted.withLock({ $0.first { $0.files == files }?.script }) {
            self = known
            return
        }
        let script = try Self.validate(files)
        if let refusal = script.refusal { throw .refusedSchema(refusal) }
        Self.accepted.withLock { $0 = [(files, script)] + $0.prefix(Self.acceptedLimit - 1) }
        self = script
    }

    /// Like `init`, but reports violations in `refusal` instead of throwing.
    package static func validate(_ files: [SchemaFile]) throws(StoreError) -> SchemaScript { try SchemaScript(validating: files) }

    private init(validating files: [SchemaFile]) throws(StoreError) {
        let scratch = try ScratchSchema()
        defer { scratch.close() }
        let reader = try SchemaReader(files, scratch)
        var diagnostics = reader.diagnostics
        for draft in reader.tables {
            if let table = try Self.validate(draft, reader, scratch, &diagnostics) { tables.append(table) }
            for index in draft.indexes { indexPlaces[index.name] = (diagnostics.file(of: index.place), diagnostics.line(of: index.place)) }
        }
        droppedTables = reader.droppedTables.map { ($0.name, diagnostics.file(of: $0.place), diagnostics.line(of: $0.place)) }
        refusal = diagnostics.refusal
        repairedFiles = refusal == nil ? files : diagnostics.repairedFiles
    }

    /// Returns nil if SQLite rejects the table.
    private static func validate(
        _ draft: TableDraft, _ reader: SchemaReader, _ scratch: ScratchSchema, _ diagnostics: inout SchemaDiagnostics
    ) throws(StoreError) -> Declaration? {
        guard try diagnostics.run(draft.text, at: draft.place, table: draft.name, scratch) else {
            if let text = TableEditor.withoutExpressionsInKeys(draft.text) {
                let repaired = TableDraft(name: draft.name, place: draft.place, text: text, isRewritten: true)
                try repair(repaired, draft.indexes, reader, scratch, &diagnostics)
            }
            return nil
        }
        var indexes: [TableDraft.Index] = []
        for index in draft.indexes where try diagnostics.run(index.text, at: index.place, table: draft.name, scratch) {
            indexes.append(try scratch.withoutRepetitions(index))
        }
        guard let shape = try scratch.connection.shape(of: draft.name) else {
            try scratch.clear(draft.name)
            return nil
        }
        let rules = try SchemaRules(shape, text: draft.text, scratch.connection)
        try scratch.clear(draft.name)
        var declaration = Declaration(
            shape: shape, file: diagnostics.file(of: draft.place), line: diagnostics.line(of: draft.place), columnLines: [:],
            columnTexts: [:])
        for definition in rules.editor.syntax.definitions {
            guard let column = definition.column else { continue }
            declaration.columnLines[column] = diagnostics.line(of: draft.place, offset: draft.isRewritten ? 0 : definition.range.lowerBound)
            declaration.columnTexts[column] = String(decoding: draft.text[definition.range], as: UTF8.self)
        }
        if draft.isRewritten || !rules.findings.isEmpty { try repair(draft, indexes, reader, scratch, &diagnostics) }
        return declaration
    }

    private static func repair(
        _ draft: TableDraft, _ indexes: [TableDraft.Index], _ reader: SchemaReader, _ scratch: ScratchSchema,
        _ diagnostics: inout SchemaDiagnostics
    ) throws(StoreError) {
        let repaired = try TableRepair(
            draft.text, name: draft.name, indexes: indexes.map { TableRepair.Index(name: $0.name, text: $0.text) }, scratch,
            isTaken: reader.isTaken)
        for finding in repaired.findings {
            let place = finding.index.flatMap { name in indexes.first { folded($0.name) === folded(name) } }?.place ?? draft.place
            let offset = finding.index == nil && !draft.isRewritten ? finding.offset : 0
            diagnostics.refuse(place, offset: offset, table: draft.name, finding.message)
        }
        guard let text = repaired.text else { return }
        let added = repaired.indexes.dropFirst(indexes.count).map { ";\n" + String(decoding: $0.text, as: UTF8.self) }.joined()
        diagnostics.replace(draft.place, by: String(decoding: text, as: UTF8.self) + added, table: draft.name)
        for (index, new) in zip(indexes, repaired.indexes) {
            diagnostics.replace(index.place, by: String(decoding: new.text, as: UTF8.self), table: draft.name)
        }
    }
}
