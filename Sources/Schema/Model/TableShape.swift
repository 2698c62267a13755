import PatinaCore
import PatinaSQLite

/// A table's columns, indexes and options as SQLite's PRAGMAs report them. Declared and existing tables are compared in this form.
package struct TableShape: Hashable {
    @Bytewise package var name: String
    @Bytewise package var sql: String
    package var isWithoutRowid: Bool
    package var isStrict: Bool
    package var columns: [ColumnShape]
    package var indexes: [IndexShape]
    var hasForeignKey: Bool
    /// The names of the table's triggers, except Patina's own.
    @Bytewise package var triggers: [String] = []

    /// The columns of the primary key, in its order.
    package var keyColumns: [ColumnShape] { columns.filter { $0.keyPosition > 0 }.sorted { $0.keyPosition < $1.keyPosition } }
    /// True when the primary key is another name of the rowid.
    package var isRowidAlias: Bool { !isWithoutRowid && keyColumns.count == 1 && !indexes.contains { $0.origin == .primaryKey } }
}

extension TableShape {
    /// Everything that is replicated beside the key: neither key nor generated.
    package var replicatedColumns: [ColumnShape] { columns.filter { $0.keyPosition == 0 && $0.kind == .ordinary } }

    package func affinity(of column: ColumnShape) -> Affinity { Affinity(declaredType: column.type, strict: isStrict) }

    /// The primary key is the rowid, and a virtual column stands before it.
    package var isKeyBehindVirtual: Bool {
        isRowidAlias && columns.contains { $0.kind == .virtualGenerated && $0.number < keyColumns[0].number }
    }

    /// A name of the rowid that no column has taken; nil when there is none left.
    package var rowidName: String? {
        if isWithoutRowid { return "" }
        let names = Set(columns.map { $0.name.lowercased() })
        return ["rowid", "_rowid_", "oid"].first { !names.contains($0) }
    }

    /// The indexes that CREATE INDEX made.
    package var createdIndexes: [IndexShape] { indexes.filter { $0.origin == .created } }

    package func column(named name: String) -> ColumnShape? {
        let name = folded(name)
        return columns.first { folded($0.name) === name }
    }
}

/// A column as `PRAGMA table_xinfo` reports it.
package struct ColumnShape: Hashable {
    package enum Kind: Int64 {
        case ordinary = 0
        case hidden = 1
        case virtualGenerated = 2
        case storedGenerated = 3
    }

    package var number: Int64
    @Bytewise package var name: String
    @Bytewise package var type: String
    package var isNotNull: Bool
    /// The text of the DEFAULT clause.
    @Bytewise package var defaultText: String?
    /// The position in the primary key, counting from 1; 0 for other columns.
    package var keyPosition: Int64
    package var kind: Kind
}

/// An index as `PRAGMA index_list` and `PRAGMA index_xinfo` report it.
package struct IndexShape: Hashable {
    package enum Origin: String {
        case created = "c"
        case unique = "u"
        case primaryKey = "pk"
    }

    @Bytewise package var name: String
    var isUnique: Bool
    package var origin: Origin
    /// Collations of the indexed columns.
    @Bytewise var collations: [String]
    /// The indexed columns with their collations and directions, as text.
    @Bytewise package var entries: String
    /// Nil for the automatic indexes of constraints.
    @Bytewise package var sql: String?

    package init(name: String, isUnique: Bool, origin: Origin, collations: [String], entries: String = "", sql: String? = nil) {
        (self.name, self.isUnique, self.origin) = (name, isUnique, origin)
        (self.collations, self.entries, self.sql) = (collations, entries, sql)
    }
}
