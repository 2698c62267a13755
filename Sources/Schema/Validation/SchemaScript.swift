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
        var columnLines: [String: Int]
        /// The text of each column's definition, by name.
        var columnTexts: [String: String]

        package func error(_ message: String, column: String? = nil) -> StoreError {
            .schema(file: file, line: column.flatMap { columnLines[$0] } ?? line, message: message)
        }
    }

    /// In the order of declaration.
    package var tables: [Declaration] = []
    /// Tables that `DROP TABLE IF EXISTS` names and that no file declares.
    package private(set) var droppedTables: [(name: String, file: String, line: Int)] = []
    /// Where each index was declared, by name.
    package private(set) var indexPlaces: [String: (file: String, line: Int)] = [:]
    /// Nil when everything is accepted.
    package private(set) var refusal: SchemaRefusal?
    /// The files with each refused statement corrected or removed, where that is possible.
    private(set) var mendedFiles: [SchemaFile] = []

    /// A cache of the most recently accepted files, because most reloads and starts use the same ones.
    private static let accepted = Mutex<[(files: [SchemaFile], script: SchemaScript)]>([])
    private static let acceptedLimit = 4

    /// Throws `StoreError.refusedSchema` with everything that is wrong.
    package init(_ files: [SchemaFile]) throws(StoreError) {
        if let known = Self.accepted.withLock({ $0.first { $0.files == files }?.script }) {
            self = known
            return
        }
        let script = try Self.judge(files)
        if let refusal = script.refusal { throw .refusedSchema(refusal) }
        Self.accepted.withLock { $0 = [(files, script)] + $0.prefix(Self.acceptedLimit - 1) }
        self = script
    }

    /// Like `init`, but reports violations in `refusal` instead of throwing.
    package static func judge(_ files: [SchemaFile]) throws(StoreError) -> SchemaScript { try SchemaScript(judging: files) }

    private init(judging files: [SchemaFile]) throws(StoreError) {
        let bench = try TableBench()
        defer { bench.close() }
        let reader = try SchemaReader(files, bench)
        var faults = reader.faults
        for draft in reader.tables {
            if let table = try Self.judge(draft, reader, bench, &faults) { tables.append(table) }
            for index in draft.indexes { indexPlaces[index.name] = (faults.file(of: index.place), faults.line(of: index.place)) }
        }
        droppedTables = reader.droppedTables.map { ($0.name, faults.file(of: $0.place), faults.line(of: $0.place)) }
        refusal = faults.refusal
        mendedFiles = refusal == nil ? files : faults.mendedFiles
    }

    /// Returns nil if SQLite rejects the table.
    private static func judge(
        _ draft: TableDraft, _ reader: SchemaReader, _ bench: TableBench, _ faults: inout SchemaFaults
    ) throws(StoreError) -> Declaration? {
        guard try faults.run(draft.text, at: draft.place, table: draft.name, bench) else {
            if let text = TableEditor.withoutExpressionsInKeys(draft.text) {
                let mended = TableDraft(name: draft.name, place: draft.place, text: text, isRewritten: true)
                try mend(mended, draft.indexes, reader, bench, &faults)
            }
            return nil
        }
        var indexes: [TableDraft.Index] = []
        for index in draft.indexes where try faults.run(index.text, at: index.place, table: draft.name, bench) {
            indexes.append(try bench.withoutRepetitions(index))
        }
        guard let shape = try bench.connection.shape(of: draft.name) else {
            try bench.clear(draft.name)
            return nil
        }
        let rules = try SchemaRules(shape, text: draft.text, bench.connection)
        try bench.clear(draft.name)
        var declaration = Declaration(
            shape: shape, file: faults.file(of: draft.place), line: faults.line(of: draft.place), columnLines: [:], columnTexts: [:])
        for definition in rules.editor.syntax.definitions {
            guard let column = definition.column else { continue }
            declaration.columnLines[column] = faults.line(of: draft.place, offset: draft.isRewritten ? 0 : definition.range.lowerBound)
            declaration.columnTexts[column] = String(decoding: draft.text[definition.range], as: UTF8.self)
        }
        if draft.isRewritten || !rules.findings.isEmpty { try mend(draft, indexes, reader, bench, &faults) }
        return declaration
    }

    private static func mend(
        _ draft: TableDraft, _ indexes: [TableDraft.Index], _ reader: SchemaReader, _ bench: TableBench, _ faults: inout SchemaFaults
    ) throws(StoreError) {
        let mended = try TableMending(
            draft.text, name: draft.name, indexes: indexes.map { TableMending.Index(name: $0.name, text: $0.text) }, bench,
            isTaken: reader.isTaken)
        for finding in mended.findings {
            let place = finding.index.flatMap { name in indexes.first { folded($0.name) == folded(name) } }?.place ?? draft.place
            let offset = finding.index == nil && !draft.isRewritten ? finding.offset : 0
            faults.refuse(place, offset: offset, table: draft.name, finding.message)
        }
        guard let text = mended.text else { return }
        let added = mended.indexes.dropFirst(indexes.count).map { ";\n" + String(decoding: $0.text, as: UTF8.self) }.joined()
        faults.replace(draft.place, by: String(decoding: text, as: UTF8.self) + added, table: draft.name)
        for (index, new) in zip(indexes, mended.indexes) {
            faults.replace(index.place, by: String(decoding: new.text, as: UTF8.self), table: draft.name)
        }
    }
}
