import CSQLite
import PatinaCore

/// Selects the tables whose changes are recorded for subscribers.
extension ChangeRecorder {
    /// Starts to record the open transaction's changes to the tables that have subscribers now.
    func begin(_ catalog: Catalog, _ connection: Connection, hasNewSchema: Bool, keepsHistory: Bool) throws(StoreError) {
        // The schema may also have changed when another process's commits were noticed.
        guard begin() || hasNewSchema else { return }
        let revision = feed.beginWriting()
        var subscribed: [SubscribedTable] = []
        self.keepsHistory = keepsHistory
        // The history covers every table, including future ones.
        let names = BytewiseSet(feed.tables + (keepsHistory ? catalog.tables.map(\.name) : []))
        let recorded = names.sorted().filter { !Table.isInternal($0) }
        // Looking up each table alone would read the whole schema each time.
        let listing = recorded.isEmpty ? nil : try SchemaListing(connection, only: recorded.count > 1 ? nil : recorded[0])
        for name in recorded {
            guard let shape = try listing?.shape(of: name) else { continue }
            subscribed.append(try subscribedTable(shape, catalog))
        }
        subscribe(subscribed, revision: revision)
    }

    /// The tables that the open transaction has dropped, given other columns, or created with rows.
    func reshapedTables(_ catalog: Catalog, _ connection: Connection) throws(StoreError) -> [String] {
        let listing = try SchemaListing(connection)
        var reshaped: [String] = []
        for old in changes.tables {
            guard let shape = try listing.shape(of: old.name), try subscribedTable(shape, catalog).table == old else {
                reshaped.append(old.name)
                continue
            }
        }
        let known = BytewiseSet(changes.tables.map(\.name))
        for name in catalog.tables.map(\.name) where !known.contains(name) && !Table.isInternal(name) {
            guard try listing.shape(of: name) != nil else { continue }
            if try connection.prepareUncached("SELECT 1 FROM main.\(quoted(name))").step() { reshaped.append(name) }
        }
        return reshaped
    }

    private func subscribedTable(_ shape: TableShape, _ catalog: Catalog) throws(StoreError) -> SubscribedTable {
        let numbering = try HookNumbering(shape)
        let columns = shape.columns.filter { $0.kind == .ordinary }
        let known = catalog.table(named: shape.name)
        let defaults = DefaultValues()
        let values = try columns.map { column throws(StoreError) in
            if let known, let number = known.columnNumbers[column.name] { return known.columns[number].shortRecordValue }
            return try defaults.shortRecordValue(of: column, in: shape)
        }
        let key = shape.keyColumns.map { column in columns.firstIndex { $0.number == column.number } ?? 0 }
        var table = SubscribedTable(
            table: CommittedChanges.Table(name: shape.name, columns: columns.map(\.name), key: key),
            columns: zip(columns, values).map { column, value in
                CaptureColumn(hook: numbering.indexes(of: column), affinity: shape.affinity(of: column), hasDefault: value != .null)
            },
            shortRecordValues: values, known: known?.description)
        // A hidden key is reported as a last column.
        if key.isEmpty, let known {
            table.table.key = [columns.count]
            table.table.columns.append(known.rowidName)
            table.columns += known.keyCapture
            table.shortRecordValues.append(.null)
        }
        return table
    }
}
