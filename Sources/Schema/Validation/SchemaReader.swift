import PatinaCore
import PatinaSQLite

/// A declared table with its indexes, before validation.
struct TableDraft {
    struct Index {
        var name: String
        var place: SchemaDiagnostics.Place
        /// The CREATE INDEX.
        var text: [UInt8]
    }

    var name: String
    var place: SchemaDiagnostics.Place
    /// The CREATE TABLE.
    var text: [UInt8]
    /// True if the text was derived from other statements, such as ALTER TABLE.
    var isRewritten = false
    var indexes: [Index] = []
}

/// Reads the statements of schema files in order, and determines the resulting tables.
///
/// Statements that are not allowed in schema files are refused. Those that change tables are still applied, so that a directory of
/// migrations can be rewritten as the tables that it produces.
struct SchemaReader {
    private typealias Place = SchemaDiagnostics.Place

    private(set) var diagnostics: SchemaDiagnostics
    /// Dropped tables that are not declared, in order.
    private(set) var droppedTables: [(name: String, place: SchemaDiagnostics.Place)] = []

    private let scratch: ScratchSchema
    private var drafts: [TableDraft?] = []
    /// Indexes into `drafts`, by case-folded name.
    private var numbers: BytewiseDictionary<Int> = [:]
    /// Indexes by folded name.
    private var indexes: BytewiseDictionary<(place: Place, table: String)> = [:]

    /// The declared tables, in order.
    var tables: [TableDraft] { drafts.compactMap(\.self) }

    /// True when there is a table or index of that name.
    func isTaken(_ name: String) -> Bool { numbers[folded(name)] != nil || indexes[folded(name)] != nil }

    init(_ files: [SchemaFile], _ scratch: ScratchSchema) throws(StoreError) {
        diagnostics = SchemaDiagnostics(files)
        self.scratch = scratch
        var places: [Place] = []
        for (number, source) in diagnostics.sources.enumerated() {
            if let zero = source.text.firstIndex(of: 0) {
                diagnostics.refuse(source: number, line: source.line(at: zero), "the file contains a zero byte: save it as UTF-8 text")
            } else {
                places += source.statements.indices.map { Place(source: number, statement: $0) }
            }
        }
        for place in places { diagnostics.refuseLookalikes(place) }
        refuseUnsupported(places)
        // An index may be declared before its table.
        var early: [Place] = []
        for place in places where try !read(place) { early.append(place) }
        for place in early { createIndex(place) }
        droppedTables.removeAll { numbers[folded($0.name)] != nil }
    }

    // MARK: Unsupported statements

    /// Reports one violation for all statements of a kind in a file, because a dump may have thousands.
    private mutating func refuseUnsupported(_ places: [Place]) {
        var found: [(command: String, places: [Place])] = []
        for place in places {
            guard let command = diagnostics.statement(place).unsupportedCommand else { continue }
            diagnostics.remove(place)
            if let index = found.firstIndex(where: { $0.command == command && $0.places[0].source == place.source }) {
                found[index].places.append(place)
            } else {
                found.append((command, [place]))
            }
        }
        for (command, places) in found {
            let others = places.count > 1 ? " (\(places.count) of them, up to line \(diagnostics.line(of: places[places.count - 1])))" : ""
            diagnostics.refuse(places[0], "unsupported command: \(command)\(others): \(Self.advice(command))")
        }
    }

    private static func advice(_ command: String) -> String {
        switch command {
        case "BEGIN", "COMMIT", "END": "remove it; schema files are applied in one transaction anyway"
        case "PRAGMA": "remove it; an agent sets up its connections itself"
        case "INSERT", "REPLACE", "UPDATE", "DELETE": "remove it; rows are written through an agent, once for the whole cluster"
        case "ALTER TABLE": "change the CREATE TABLE instead; the agent applies the difference"
        case "CREATE TRIGGER": "remove it; it would fire again on every node"
        case "CREATE TABLE AS SELECT": "declare the columns"
        case "DROP TABLE without IF EXISTS", "DROP INDEX without IF EXISTS":
            "schema files are read at every start; write IF EXISTS, or remove it"
        default: "remove it; schema files allow only CREATE TABLE, CREATE INDEX, DROP INDEX IF EXISTS and DROP TABLE IF EXISTS"
        }
    }

    /// Refuses reserved names, which occur in dumps of replicated databases.
    private mutating func isReserved(_ place: Place) -> Bool {
        let statement = diagnostics.statement(place)
        guard let part = ReservedNames.reservedPart(of: statement.name) else { return false }
        let what = statement.kind == .createTable ? "table" : "index"
        diagnostics.refuse(place, "\(what) '\(statement.name)': names with \(part) are reserved; remove it, or choose another name")
        diagnostics.remove(place)
        return true
    }

    // MARK: Statements

    /// False for an index whose table is not there yet.
    private mutating func read(_ place: Place) throws(StoreError) -> Bool {
        let statement = diagnostics.statement(place)
        switch statement.kind {
        case .createTable: try createTable(place)
        case .createIndex:
            guard numbers[folded(table(ofIndex: place))] != nil else { return false }
            createIndex(place)
        case .misspelt: _ = try diagnostics.run(diagnostics.text(place), at: place, table: nil, scratch)
        case .alterTable: try alterTable(place)
        case .dropTable, .dropIndex: try drop(place)
        case .dropTableAlways: forget(table: statement.name)
        case .unsupported: break
        }
        return true
    }

    private mutating func createTable(_ place: Place) throws(StoreError) {
        let name = diagnostics.statement(place).name
        if isReserved(place) { return }
        if let number = numbers[folded(name)], let first = drafts[number]?.place {
            if words(first) !== words(place) { refuseSecond("table", place, first: first) }
            return
        }
        var draft = TableDraft(name: name, place: place, text: diagnostics.text(place))
        if diagnostics.statement(place).isSelect {
            guard let text = try columns(ofSelect: place) else { return }
            (draft.text, draft.isRewritten) = (text, true)
        }
        numbers[folded(name)] = drafts.count
        drafts.append(draft)
    }

    private mutating func createIndex(_ place: Place) {
        let name = diagnostics.statement(place).name
        if isReserved(place) { return }
        if let first = indexes[folded(name)]?.place {
            if words(first) !== words(place) { refuseSecond("index", place, first: first) }
            return
        }
        let table = table(ofIndex: place)
        guard let number = numbers[folded(table)] else {
            diagnostics.refuse(place, "missing table for index '\(name)': no schema file declares table '\(table)'")
            return diagnostics.remove(place)
        }
        if numbers[folded(name)] != nil {
            return diagnostics.refuse(place, "there is already a table named \(name): give the index another name")
        }
        indexes[folded(name)] = (place, table)
        drafts[number]?.indexes.append(TableDraft.Index(name: name, place: place, text: diagnostics.text(place)))
    }

    private mutating func refuseSecond(_ what: String, _ place: Place, first: Place) {
        let firstPlace = "\(diagnostics.file(of: first)):\(diagnostics.line(of: first))"
        diagnostics.refuse(
            place,
            "\(what) '\(diagnostics.statement(place).name)' is declared twice, in different forms: first at \(firstPlace); keep one of them"
        )
    }

    /// The tokens after the name, which are equal for equivalent declarations.
    private func words(_ place: Place) -> [String] {
        let statement = diagnostics.statement(place)
        let body = diagnostics.sources[place.source].text[statement.body..<statement.range.upperBound]
        return SQLScanner.words(of: Array(body)) + (statement.isUnique ? ["UNIQUE"] : [])
    }

    /// Empty where the statement is not complete.
    private func table(ofIndex place: Place) -> String {
        let statement = diagnostics.statement(place)
        var scanner = SQLScanner(diagnostics.sources[place.source].text, from: statement.body)
        guard scanner.next() != nil, let token = scanner.next(), token.range.upperBound <= statement.range.upperBound else { return "" }
        return scanner.name(of: token)
    }

    // MARK: DROP

    /// Dumps start with DROP … IF EXISTS for objects that they then create. Such a pair declares the object and drops nothing.
    private mutating func drop(_ place: Place) throws(StoreError) {
        guard try diagnostics.run(diagnostics.text(place), at: place, table: nil, scratch) else { return }
        let statement = diagnostics.statement(place)
        let isTable = statement.kind == .dropTable
        let created = isTable ? numbers[folded(statement.name)].flatMap { drafts[$0]?.place } : indexes[folded(statement.name)]?.place
        guard let created else {
            let isKnown = droppedTables.contains { folded($0.name) === folded(statement.name) }
            // A dump also names the control tables that were ever used.
            if isTable, !isKnown, !ControlTable.includes(folded(statement.name)) { droppedTables.append((statement.name, place)) }
            return
        }
        let what = isTable ? "TABLE" : "INDEX"
        diagnostics.refuse(
            place,
            "DROP \(what) IF EXISTS conflicts with a CREATE \(what) of the same name at \(diagnostics.file(of: created)):"
                + "\(diagnostics.line(of: created)): remove one of them")
        diagnostics.remove(place)
        if isTable { forget(table: statement.name) }
    }

    private mutating func forget(table: String) {
        guard let number = numbers.removeValue(forKey: folded(table)), let draft = drafts[number] else { return }
        diagnostics.remove(draft.place)
        for index in draft.indexes {
            diagnostics.remove(index.place)
            indexes[folded(index.name)] = nil
        }
        drafts[number] = nil
    }

    // MARK: ALTER TABLE and AS SELECT

    private mutating func alterTable(_ place: Place) throws(StoreError) {
        let statement = diagnostics.statement(place)
        guard let number = numbers[folded(statement.name)], var draft = drafts[number] else { return }
        var scanner = SQLScanner(diagnostics.sources[place.source].text, from: statement.body)
        let tokens = (0..<3).compactMap { _ in scanner.next() }
        let isRenamed = tokens.count == 3 && tokens.prefix(2).map { scanner.text(of: $0) } == ["RENAME", "TO"]
        let name = isRenamed ? scanner.name(of: tokens[2]) : draft.name
        do throws(StoreError) {
            try scratch.run(draft.text)
            for index in draft.indexes { try scratch.run(index.text) }
        } catch {
            if error.isFatal { throw error }
            // The table's own error is reported when it is validated.
            return try scratch.clear(draft.name)
        }
        if try diagnostics.run(diagnostics.text(place), at: place, table: draft.name, scratch),
            let shape = try scratch.connection.shape(of: name)
        {
            (draft.name, draft.text, draft.isRewritten) = (name, Array(shape.sql.utf8), true)
            for index in draft.indexes.indices {
                let sql = shape.createdIndexes.first { folded($0.name) === folded(draft.indexes[index].name) }?.sql
                draft.indexes[index].text = sql.map { Array($0.utf8) } ?? draft.indexes[index].text
            }
            numbers[folded(statement.name)] = nil
            numbers[folded(name)] = number
            drafts[number] = draft
        }
        try scratch.clear(draft.name)
    }

    /// Derives the columns of a CREATE TABLE … AS SELECT without reading rows. Returns nil if SQLite rejects it.
    private mutating func columns(ofSelect place: Place) throws(StoreError) -> [UInt8]? {
        let statement = diagnostics.statement(place)
        let select = diagnostics.sources[place.source].text[statement.body + 2..<statement.range.upperBound]
        let database = try Connection.scratch()
        defer { database.close() }
        do throws(StoreError) {
            for table in tables { try database.execute(String(decoding: table.text, as: UTF8.self)) }
            try database.execute(
                "CREATE TABLE \(quoted(statement.name)) AS SELECT * FROM (\(String(decoding: select, as: UTF8.self))\n) LIMIT 0")
        } catch {
            if error.isFatal { throw error }
            return nil
        }
        return try database.shape(of: statement.name).map { Array($0.sql.utf8) }
    }
}
