import PatinaCore

/// A table as SQLite describes it: what schema files are compared by.
struct TableShape: Hashable {
    var name: String
    var sql: String
    var isWithoutRowid: Bool
    var isStrict: Bool
    var columns: [ColumnShape]
    var indexes: [IndexShape]
    var hasForeignKey: Bool
    /// Of triggers on the table that are not ours.
    var triggers: [String] = []

    /// The columns of the primary key, in its order.
    var keyColumns: [ColumnShape] { columns.filter { $0.keyPosition > 0 }.sorted { $0.keyPosition < $1.keyPosition } }
    /// True when the primary key is another name of the rowid.
    var isRowidAlias: Bool { !isWithoutRowid && keyColumns.count == 1 && !indexes.contains { $0.origin == .primaryKey } }
}

extension TableShape {
    /// The indexes that CREATE INDEX made.
    var createdIndexes: [IndexShape] { indexes.filter { $0.origin == .created } }

    func column(named name: String) -> ColumnShape? {
        let name = folded(name)
        return columns.first { folded($0.name) == name }
    }
}

struct ColumnShape: Hashable {
    enum Kind: Int64 {
        case ordinary = 0
        case hidden = 1
        case virtualGenerated = 2
        case storedGenerated = 3
    }

    var number: Int64
    var name: String
    var type: String
    var isNotNull: Bool
    /// The text of the DEFAULT clause.
    var defaultText: String?
    /// From 1; 0 outside the primary key.
    var keyPosition: Int64
    var kind: Kind
}

struct IndexShape: Hashable {
    enum Origin: String {
        case created = "c"
        case unique = "u"
        case primaryKey = "pk"
    }

    var name: String
    var isUnique: Bool
    var origin: Origin
    /// Collations of the indexed columns.
    var collations: [String]
    /// What rows are ordered by: columns with their collations and directions, as text.
    var entries = ""
    /// Nil for the indexes that SQLite makes by itself.
    var sql: String?
}
