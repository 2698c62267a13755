import PatinaCore

/// The static properties of a replicated table. They are the same in every database with the same schema, so they can be shared.
struct TableDescription: Sendable {
    /// Identifies the table in key lists. It is never reused.
    let id: Int64
    let name: String
    /// What peers call the table: the id of its declaration, or else its name.
    let wireID: String
    /// The declaration of the shared schema that is in force; nil for any other table.
    let declaration: DeclaredTable?
    let keying: Keying
    let keyColumns: [KeyColumn]
    let columns: [Column]
    /// The same columns as capture sees them.
    let keyCapture: [CaptureColumn]
    let capture: [CaptureColumn]
    /// The wire encoding of the table's `wireID`, of each column's, and of all columns' concatenated.
    let wireName: [UInt8]
    let wireColumns: [[UInt8]]
    let allWireColumns: [UInt8]
    /// The wire encoding of the key columns' names, alone and as the field of a single-table body. Both are empty for a single-column key.
    let wireKey: [UInt8]
    let wireKeyField: [UInt8]
    /// 0, 1, 2… for each column.
    let columnOrder: [Int]
    /// Column numbers by name.
    let columnNumbers: NameIndex
    /// Column numbers by `Column.wireID`.
    let wireColumnNumbers: NameIndex
    /// The columns' numbers in clock records, in the order of `columns`. Nil while they equal the positions, that is, until a column is
    /// dropped.
    let recordNumbers: [Int]?
    /// Columns by the numbers of clock records; -1 for those that were dropped.
    let columnsByRecordNumber: [Int]
    /// A name for the rowid that no column hides. Empty for `packedKey`.
    let rowidName: String
    /// The key is the rowid, and a virtual column was declared before it (`UnsentRows`).
    let isKeyBehindVirtual: Bool
    /// The name, type and expression of each generated column.
    let generated: [[UInt8]]
    let sql: TableSQL

    /// - Parameters:
    ///   - recordNumbers: the columns' numbers in clock records.
    ///   - recordColumns: how many such numbers were ever assigned.
    init(
        id: Int64, name: String, keying: Keying, keyColumns: [KeyColumn], columns: [Column], recordNumbers: [Int], recordColumns: Int,
        rowidName: String, isKeyBehindVirtual: Bool, declaration: DeclaredTable? = nil, generated: [[UInt8]] = []
    ) {
        self.id = id
        self.name = name
        self.declaration = declaration
        wireID = declaration?.id ?? name
        self.keying = keying
        self.generated = generated
        self.keyColumns = keyColumns
        self.columns = columns
        keyCapture = keyColumns.map { CaptureColumn(hook: $0.hook, affinity: $0.affinity, hasDefault: false) }
        capture = columns.map { CaptureColumn(hook: $0.hook, affinity: $0.affinity, hasDefault: $0.shortRecordValue != .null) }
        wireName = ChangesetWriter.encodedName(wireID)
        wireColumns = columns.map { ChangesetWriter.encodedName($0.wireID) }
        allWireColumns = Array(wireColumns.joined())
        wireKey = ChangesetWriter.encodedKey(keyColumns.map(\.wireID))
        wireKeyField = ChangesetWriter.keyField(wireKey)
        columnOrder = Array(columns.indices)
        self.rowidName = rowidName
        self.isKeyBehindVirtual = isKeyBehindVirtual
        columnNumbers = NameIndex(columns.map(\.name))
        wireColumnNumbers = declaration == nil ? columnNumbers : NameIndex(columns.map(\.wireID))
        self.recordNumbers = recordNumbers.elementsEqual(0..<recordColumns) ? nil : recordNumbers
        var byNumber = Array(repeating: -1, count: recordColumns)
        for (column, number) in recordNumbers.enumerated() { byNumber[number] = column }
        columnsByRecordNumber = byNumber
        sql = TableSQL(name: name, keying: keying, keys: keyColumns.map(\.name), columns: columns, rowid: rowidName)
    }

    /// Whether each column name of an earlier definition still shows the same values. A name that is gone does not, because a later
    /// transaction can give it to another column.
    func keepsValues(of old: TableDescription) -> Bool {
        guard keyColumns.map(\.name) === old.keyColumns.map(\.name), old.generated.allSatisfy(generated.contains) else { return false }
        return old.columns.allSatisfy { before in
            guard let new = columnNumbers[before.name].map({ columns[$0] }) else { return false }
            return before.wireID === new.wireID && before.affinity == new.affinity && before.defaultValue == new.defaultValue
        }
    }
}
