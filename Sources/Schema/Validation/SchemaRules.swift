import CSQLite
import PatinaCore
import PatinaSQLite

/// Checks a table against the requirements of replication, and corrects its CREATE TABLE where possible. `docs/guides/schema-files.md`
/// explains the rules.
struct SchemaRules {
    /// A violation and its position in the CREATE TABLE.
    struct Finding {
        var message: String
        /// The byte offset of the offending text.
        var offset: Int
        /// The affected column, which locates the violation after the text has been edited.
        var column: String?
        /// The affected index, if it comes from a CREATE INDEX.
        var index: String?
    }

    private static let notUnique = "two nodes could write equal values concurrently; make it an ordinary index"
    private static let mayBeLate = "a row may arrive before this column does"

    private let shape: TableShape
    private let connection: Connection
    private let name: String
    private(set) var findings: [Finding] = []
    /// Holds the corrections for the violations found so far.
    private(set) var editor: TableEditor
    /// The columns and column list of each constraint that becomes an ordinary index.
    private(set) var newIndexes: [(columns: [String], text: String)] = []
    /// The names of the indexes that have to lose UNIQUE.
    private(set) var relaxedIndexes: BytewiseSet = []

    /// - Parameter connection: a scratch database that has the table and its indexes.
    init(_ shape: TableShape, text: [UInt8], _ connection: Connection) throws(StoreError) {
        self.shape = shape
        self.connection = connection
        name = shape.name
        editor = TableEditor(text)
        if shape.keyColumns.isEmpty {
            try chooseKey()
            return
        }
        if shape.keyColumns.count > 255 { find("table '\(name)' has a primary key of more than 255 columns") }
        checkKeyMayBeNull()
        try checkKeyCollation()
        try checkUnique()
        checkDefaults()
        if shape.rowidName == nil {
            find("table '\(name)' has columns named rowid, _rowid_ and oid: rename one of them, or declare the table WITHOUT ROWID")
            editor.replace(editor.syntax.end..<editor.syntax.end + 1, by: shape.isStrict ? ") WITHOUT ROWID," : ") WITHOUT ROWID")
        }
        if findings.isEmpty { try checkDefaultRow() }
    }

    private mutating func find(_ message: String, column: String? = nil, index: String? = nil, at offset: Int? = nil) {
        let start = column.flatMap { editor.syntax.definition(of: $0)?.range.lowerBound }
        findings.append(Finding(message: message, offset: offset ?? start ?? 0, column: column, index: index))
    }

    // MARK: The key

    /// Proposes a primary key: columns that are UNIQUE and NOT NULL, else a column named id, else a new column.
    private mutating func chooseKey() throws(StoreError) {
        find("table '\(name)' has no primary key: replication needs one to identify rows")
        for index in shape.indexes where index.isUnique && !index.isPartial {
            let columns = try indexedColumns(index).compactMap { indexed in shape.columns.first { $0.name === indexed.name } }
            guard columns.count == index.collations.count, columns.allSatisfy({ $0.isNotNull && $0.kind == .ordinary }) else { continue }
            guard let clause = uniqueClauses(columns.map(\.name)).first else {
                return editor.add(constraint: "PRIMARY KEY (\(columns.map { quotedIfNeeded($0.name) }.joined(separator: ", ")))")
            }
            let keyword = editor.syntax.definitions[clause.definition].clauses[clause.clause].keyword
            return editor.replace(keyword, by: "PRIMARY KEY")
        }
        let present = shape.columns.first { $0.name.lowercased() == "id" }
        if let present, present.kind == .ordinary, let definition = editor.syntax.definition(of: present.name) {
            editor.insert(" PRIMARY KEY", at: definition.typeEnd)
        } else {
            editor.add(column: "\(present == nil ? "id" : "row_id") INTEGER PRIMARY KEY")
        }
    }

    private mutating func checkKeyMayBeNull() {
        guard !shape.isRowidAlias, !shape.isWithoutRowid else { return }
        for column in shape.keyColumns where !column.isNotNull {
            find("primary key column '\(column.name)' of table '\(name)' must be NOT NULL", column: column.name)
            guard let definition = editor.syntax.definition(of: column.name) else { continue }
            let key = definition.clauses.first { $0.kind == .primaryKey }
            if let key, column.type.uppercased() == "INTEGER", let descending = word("DESC", in: key.range) {
                // Without DESC the key is the rowid, as users expect of an INTEGER PRIMARY KEY.
                editor.replace(descending, by: "")
            } else if let null = definition.clauses.first(where: { $0.kind == .null }) {
                editor.replace(null.keyword, by: "NOT NULL")
            } else {
                editor.insert(" NOT NULL", at: definition.typeEnd)
            }
        }
    }

    /// Both the column's own collation and that of the key's index decide which rows a key finds.
    private mutating func checkKeyCollation() throws(StoreError) {
        guard !shape.isRowidAlias else { return }
        let index = shape.indexes.first { $0.origin == .primaryKey }
        for (number, column) in shape.keyColumns.enumerated() {
            let own = collation(of: column.name)
            let indexed = index.flatMap { number < $0.collations.count ? $0.collations[number].uppercased() : nil } ?? own
            guard let other = [own, indexed].first(where: { $0 != "BINARY" }) else { continue }
            find(
                """
                the primary key of table '\(name)' has the collation \(other) in column '\(column.name)': replication compares keys byte \
                by byte, so it has to be BINARY
                """, column: column.name)
            for (place, definition) in editor.syntax.definitions.enumerated() {
                for (number, clause) in definition.clauses.enumerated() {
                    if clause.kind == .collation, definition.column === column.name { editor.remove(clause: number, ofDefinition: place) }
                    guard clause.kind == .primaryKey, definition.column == nil else { continue }
                    for item in clause.items where item.column.map({ isSame($0, column.name) }) ?? false {
                        editor.replace(item.range, by: quotedIfNeeded(column.name))
                    }
                }
            }
        }
    }

    private func collation(of column: String) -> String {
        var collation: UnsafePointer<CChar>?
        let code = sqlite3_table_column_metadata(connection.handle, "main", name, column, nil, &collation, nil, nil, nil)
        guard code == SQLITE_OK, let collation else { return "BINARY" }
        return String(cString: collation).uppercased()
    }

    // MARK: UNIQUE

    /// Refuses UNIQUE, because two nodes may write equal values concurrently and neither write can be undone. A constraint that includes
    /// the whole primary key is harmless.
    private mutating func checkUnique() throws(StoreError) {
        for index in shape.indexes where index.isUnique && index.origin != .primaryKey {
            let indexed = try indexedColumns(index)
            // A collation of the key itself is reported separately.
            let isImplied = shape.keyColumns.allSatisfy { key in
                let own = collation(of: key.name)
                return indexed.contains { $0.name === key.name && ["BINARY", own].containsBytewise($0.collation) }
            }
            if isImplied { continue }
            if index.origin == .created {
                find(
                    "index '\(index.name)' of table '\(name)' is UNIQUE, which only the primary key may be: \(Self.notUnique)",
                    index: index.name)
                relaxedIndexes.insert(index.name)
                continue
            }
            let columns = indexed.map(\.name)
            let clauses = uniqueClauses(columns)
            guard let first = clauses.first else { continue }
            let clause = editor.syntax.definitions[first.definition].clauses[first.clause]
            find(
                "table '\(name)' has a UNIQUE constraint other than its primary key (\(columns.joined(separator: ", "))): "
                    + "\(Self.notUnique)",
                column: editor.syntax.definitions[first.definition].column, at: clause.keyword.lowerBound)
            let items = clause.items.map { editor.text(in: $0.range) }
            newIndexes.append((columns, (items.isEmpty ? columns.map(quotedIfNeeded) : items).joined(separator: ", ")))
            for clause in clauses { editor.remove(clause: clause.clause, ofDefinition: clause.definition) }
        }
    }

    /// The UNIQUE constraints on these columns, which share one index.
    private func uniqueClauses(_ columns: [String]) -> [(definition: Int, clause: Int)] {
        var result: [(definition: Int, clause: Int)] = []
        for (place, definition) in editor.syntax.definitions.enumerated() {
            for (number, clause) in definition.clauses.enumerated() where clause.kind == .unique {
                let own = definition.column.map { [$0] } ?? clause.items.compactMap(\.column)
                if own.count == columns.count, zip(own, columns).allSatisfy({ isSame($0, $1) }) { result.append((place, number)) }
            }
        }
        return result
    }

    /// The columns of an index. An expression has an empty name, and the rowid has the name of its alias.
    private func indexedColumns(_ index: IndexShape) throws(StoreError) -> [(name: String, collation: String)] {
        let rows = try connection.statement("SELECT cid, name, coll FROM pragma_index_xinfo(?1) WHERE key = 1 ORDER BY seqno")
        defer { rows.reset() }
        try rows.bind(1, text: index.name)
        var result: [(name: String, collation: String)] = []
        while try rows.step() {
            let alias = rows.integer(0) == -1 && shape.isRowidAlias ? shape.keyColumns[0].name : ""
            result.append((rows.isNull(1) ? alias : rows.text(1), rows.text(2).uppercased()))
        }
        return result
    }

    // MARK: Defaults

    /// A NOT NULL column needs a default, because a row's columns may arrive separately and a column may be added to existing rows.
    private mutating func checkDefaults() {
        for column in shape.replicatedColumns where column.isNotNull && (column.defaultText?.uppercased() ?? "NULL") == "NULL" {
            find(
                "column '\(column.name)' of table '\(name)' is NOT NULL and needs a default value: \(Self.mayBeLate)",
                column: column.name)
            setDefault(column, Self.defaultText(for: column, strict: shape.isStrict))
        }
    }

    private mutating func checkDefaultRow() throws(StoreError) {
        let row = DefaultRow(connection: connection, shape: shape)
        let limit = "\(DefaultRow.sizeLimit >> 20) MiB, the limit for the default values of a table"
        if let column = try row.oversizedColumn() {
            return find(
                "the default of column '\(column.name)' of table '\(name)' needs more than \(limit): write large values with INSERT",
                column: column.name)
        }
        guard let reason = try row.failure() else { return }
        if reason.isTooBig {
            return find(
                "a row of defaults in table '\(name)' needs more than \(limit): make its generated columns and index expressions smaller")
        }
        let repair = try row.repair()
        // If no other default helps, the defaults are not the cause. A constraint failure depends on the row, and a merged row that fails
        // is held. Any other error affects every row.
        if repair.isEmpty, case .sqlite(SQLITE_ERROR, _, _) = reason { find("no row can be written to table '\(name)': \(reason)") }
        for (name, text) in repair {
            guard let column = shape.columns.first(where: { $0.name === name }) else { continue }
            find(
                "column '\(name)' of table '\(self.name)' needs a default value that the table accepts (\(reason)): \(Self.mayBeLate)",
                column: name)
            setDefault(column, text)
        }
    }

    private mutating func setDefault(_ column: ColumnShape, _ text: String) {
        guard let definition = editor.syntax.definition(of: column.name) else { return }
        // SQLite uses the last of several DEFAULT clauses.
        if let present = definition.clauses.last(where: { $0.kind == .defaultValue }) {
            editor.replace(present.keyword.lowerBound..<present.range.upperBound, by: "DEFAULT \(text)")
        } else {
            let notNull = definition.clauses.first { $0.kind == .notNull }
            editor.insert(" DEFAULT \(text)", at: notNull?.range.upperBound ?? definition.typeEnd)
        }
    }

    /// A default, as SQL text, that suits the column's declared type.
    static func defaultText(for column: ColumnShape, strict: Bool) -> String {
        let type = column.type.uppercased()
        switch Affinity(declaredType: column.type, strict: strict) {
        case .integer, .real: return "0"
        case .text: return "''"
        case .blob: return type.contains("BLOB") ? "x''" : "''"
        case .numeric:
            if type.contains("JSON") { return "'{}'" }
            if type.contains("TIME") { return "'1970-01-01 00:00:00'" }
            if type.contains("DATE") { return "'1970-01-01'" }
            return ["UUID", "GUID", "STR", "UNIQUEID", "INET", "ENUM"].contains(where: { type.contains($0) }) ? "''" : "0"
        }
    }

    // MARK: Names

    private func word(_ word: String, in range: Range<Int>) -> Range<Int>? {
        let text = Array(editor.text(in: range).utf8)
        let scanner = SQLScanner(text)
        let token = SQLScanner.tokens(of: text).last { $0.kind == .word && scanner.text(of: $0) == word }
        return token.map { range.lowerBound + $0.range.lowerBound..<range.lowerBound + $0.range.upperBound }
    }

    private func isSame(_ one: String, _ other: String) -> Bool { sqlite3_stricmp(one, other) == 0 }
}

extension IndexShape {
    fileprivate var isPartial: Bool { sql.map { SQLScanner.words(of: Array($0.utf8)).contains("WHERE") } ?? false }
}
