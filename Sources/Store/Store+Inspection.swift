import CSQLite
import PatinaCore

extension Store {
    /// The replicated tables, and their columns outside of the key as `table.column`.
    public var tableAndColumnNames: [String] {
        catalog.tables.filter { $0.name != PauseSwitches.table }.flatMap { table in
            [table.name] + table.columns.map { "\(table.name).\($0.name)" }
        }
    }

    /// What schema files or other nodes say is dropped, and what is not here; named as in `tableAndColumnNames`. What others write to it
    /// is left out.
    package var forgoneNames: [String] {
        catalog.dropped.filter { !catalog.has($0) }.sorted().map { $0.column.isEmpty ? $0.table : "\($0.table).\($0.column)" }
    }

    /// The versions that may lack what they wrote to a table, or to a column of it, because that was dropped here or where they came from.
    package func versionsLacking(_ table: String, column: String?) throws(StoreError) -> [ActorID: IntervalSet] {
        let statement = try connection.prepareUncached(
            """
            SELECT t.site, t.first, t.last FROM __patina_dropped AS d JOIN __patina_thin AS t ON t.dropped = d.id
            WHERE d.table_name = ?1 COLLATE NOCASE AND d.column_name COLLATE NOCASE IN ('', ?2)
            """)
        try statement.bind(1, text: table)
        try statement.bind(2, text: column ?? "")
        var lacking: [ActorID: IntervalSet] = [:]
        while try statement.step() {
            lacking[sites.actors[Int(statement.integer(0))], default: IntervalSet()].insert(statement.unsigned(1)...statement.unsigned(2))
        }
        return lacking
    }

    /// A digest of all rows of all replicated tables: equal for equal contents, whatever the order of rows, columns and clocks.
    public func contentFingerprint() throws(StoreError) -> Fingerprint {
        try checkUsable()
        var total = Fingerprint.zero
        for table in catalog.tables {
            // By name, because nodes may have declared their columns in different orders, and names in different spellings.
            let names = (table.keyColumns.map(\.name) + table.columns.map(\.name)).map(folded).sorted()
            // Seldom asked for, and too large to be kept by each of thousands of stores.
            let statement = try connection.prepareUncached("SELECT \(names.map(quoted).joined(separator: ", ")) FROM \(quoted(table.name))")
            let labels = names.map { Array($0.utf8) }
            var head = Fingerprint.Hasher(seed: 0x726F_7773)
            head.combine(folded(table.name))
            while try statement.step() {
                var hasher = head
                for (index, label) in labels.enumerated() {
                    hasher.combine(label)
                    statement.combine(Int32(index), into: &hasher)
                }
                total += hasher.finish()
            }
        }
        return total
    }
}

extension PreparedStatement {
    /// As `combine(value(index))`, without a copy of the bytes.
    fileprivate func combine(_ index: Int32, into hasher: inout Fingerprint.Hasher) {
        switch sqlite3_column_type(handle, index) {
        case SQLITE_TEXT:
            hasher.combine(3)
            hasher.combine(textBytes(index))
        case SQLITE_BLOB:
            hasher.combine(4)
            hasher.combine(bytes(index))
        default: hasher.combine(value(index))
        }
    }
}
