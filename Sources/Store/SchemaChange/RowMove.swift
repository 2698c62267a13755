import PatinaCore

/// Copies a table's rows into its rebuilt replacement. Rowids and keys are preserved, so the clock records stay valid.
struct RowMove {
    private struct Column {
        var target: String
        /// The SQL expression that selects it from the old table.
        var source: String
        /// The column's default value; nil for a column that is never replaced by its default.
        var standard: String?
    }

    private let table: SchemaScript.Declaration
    private let old: String
    /// The columns by which a row of the old table is found.
    private let identity: [String]
    private var columns: [Column] = []

    /// - Parameter old: the temporary name of the table that was `present`.
    init(into table: SchemaScript.Declaration, from present: TableShape, named old: String) throws(StoreError) {
        let shape = table.shape
        (self.table, self.old) = (table, old)
        switch shape.keying {
        case .rowid:
            identity = [present.rowidName ?? ""]
            columns.append(Column(target: shape.rowidName ?? "", source: identity[0]))
        case .rowidAlias, .packedKey: identity = shape.keyColumns.map { quoted($0.name) }
        }
        let defaults = DefaultValues()
        for column in shape.columns where column.kind == .ordinary {
            let standard = try defaults.value(of: column, in: shape)
            let name = quoted(column.name)
            if let before = present.column(named: column.name), before.kind == .ordinary {
                let isKey = column.keyPosition > 0
                // The default replaces a NULL that is no longer allowed, and the NULL is held.
                let isFilled = column.isNotNull && !before.isNotNull && !isKey
                columns.append(
                    Column(
                        target: name, source: isFilled ? "coalesce(\(name), \(standard.value.literal))" : name,
                        standard: isKey ? nil : standard.value.literal))
            } else if standard.varies {
                columns.append(Column(target: name, source: standard.value.literal))
            }
        }
    }

    /// Copies all rows with one statement. Throws `StoreError.sqlite` when the new table rejects one.
    func run(_ connection: Connection) throws(StoreError) {
        try connection.prepareForMerge(insertion(columns.map(\.source))).run()
    }

    /// Copies the rows one by one. A row that the new table or its indexes reject gets default values.
    /// - Parameter advice: makes such a row an error instead, whose message names the row and includes this text.
    func runRowByRow(_ connection: Connection, orRefuse advice: String?) throws(StoreError) {
        let isThisRow = " WHERE " + identity.enumerated().map { "\($0.element) = ?\($0.offset + 1)" }.joined(separator: " AND ")
        let whole = try connection.prepareForMerge(insertion(columns.map(\.source)) + isThisRow)
        let bare = try connection.prepareForMerge(insertion(columns.map { $0.standard ?? $0.source }) + isThisRow)
        let keys = table.shape.keyColumns.map { quoted($0.name) }
        let rows = try connection.prepareUncached(
            "SELECT \((identity + keys.map { "quote(\($0))" }).joined(separator: ", ")) FROM \(quoted(old))")
        while try rows.step() {
            for statement in [whole, bare] {
                for index in identity.indices { try statement.bind(Int32(index + 1), rows.value(Int32(index))) }
            }
            do throws(StoreError) {
                try whole.run()
            } catch {
                guard error.isRefusedValue else { throw error }
                if let advice {
                    let key = keys.indices.map { "\(keys[$0]) = \(rows.text(Int32(identity.count + $0)))" }
                    throw table.error(
                        """
                        the row of table '\(table.shape.name)' with \(key.joined(separator: " AND ")) does not fit its new definition \
                        (\(error.description)): \(advice)
                        """)
                }
                try bare.run()
            }
        }
    }

    private func insertion(_ sources: [String]) -> String {
        """
        INSERT OR ABORT INTO \(quoted(table.shape.name)) (\(columns.map(\.target).joined(separator: ", ")))
        SELECT \(sources.joined(separator: ", ")) FROM \(quoted(old))
        """
    }
}
