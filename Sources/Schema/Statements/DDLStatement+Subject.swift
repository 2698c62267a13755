import PatinaCore

/// The object that a statement names, for checks that precede it.
extension DDLStatement {
    /// Nil if the statement names only an index.
    package var tableName: String? {
        switch command {
        case .createTable(let table, _): table.name
        case .dropTable(let name, _, _), .alterTable(let name, _, _): name
        case .createIndex(let index, _): index.table
        case .dropIndex, .renameIndex, .annotateIndex: nil
        }
    }

    /// The existing index that the statement changes.
    package var indexName: String? {
        switch command {
        case .dropIndex(let name, _), .renameIndex(let name, _, _), .annotateIndex(let name, _, _): name
        case .createTable, .dropTable, .alterTable, .createIndex: nil
        }
    }

    package var addsConversionColumn: Bool {
        guard case .alterTable(_, _, let alterations) = command, case .addColumn(let written, _, _)? = alterations.last else {
            return false
        }
        return written.column.name === ReservedNames.conversionColumn
    }

    package var createsTable: Bool { if case .createTable = command { true } else { false } }
}
