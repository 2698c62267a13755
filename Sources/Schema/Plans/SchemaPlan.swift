import PatinaCore
import PatinaSQLite

/// The changes that bring a database to the declared schema. The store applies the plan.
///
/// Changes that would lose data are planned only if they are explicitly allowed.
package struct SchemaPlan {
    package struct TablePlan {
        package var table: SchemaScript.Declaration
        /// Nil when there is no such table yet.
        package var change: TableChange?
        /// The table exists but is not replicated yet. Its rows become local changes.
        package var isAdopted = false
        package var droppedIndexes: [IndexShape] = []
        package var createdIndexes: [IndexShape] = []
        package var allowsDestruction = false
        /// Some rows do not fit the new definition, so rows are copied one by one. A value that does not fit is either held, while the
        /// column shows its default, or reported in an error.
        package var movesRowByRow = false

        /// Advice for the error about a row that does not fit; nil if such rows show defaults instead.
        package var adviceForRows: String? {
            if allowsDestruction { return nil }
            let change = "change the row first"
            return isAdopted ? change : "\(change); or, to show defaults in place of what does not fit, \(TableChange.advice)"
        }

        package var isEmpty: Bool { change?.isEmpty == true && !isAdopted && droppedIndexes.isEmpty && createdIndexes.isEmpty }

        /// Only the order of columns changes.
        package var movesColumnsAlone: Bool {
            change?.changesOrderAlone == true && !isAdopted && droppedIndexes.isEmpty && createdIndexes.isEmpty
        }
    }

    /// Only the tables that need a change.
    package var tables: [TablePlan] = []
    /// Replicated tables to drop.
    package private(set) var droppedTables: [String] = []
    /// Tables that the files drop and that do not exist here. Peers' changes to them are discarded from now on.
    package private(set) var absentDroppedTables: [String] = []

    package var isEmpty: Bool { tables.isEmpty && droppedTables.isEmpty && absentDroppedTables.isEmpty }

    /// - Parameter willPlan: receives each table's name before it is planned, so the caller knows which table an error concerns.
    package init(
        _ script: SchemaScript, _ connection: Connection, _ catalog: any ReplicatedTables, allowDestructive: Bool,
        willPlan: (String) -> Void = { _ in }
    )
        throws(StoreError)
    {
        let listing = try SchemaListing(connection)
        let defaults = DefaultValues()
        for table in script.tables {
            willPlan(table.shape.name)
            let plan = try Self.plan(
                table, try listing.shape(of: table.shape.name), defaults, isReplicated: catalog.replicatedName(of: table.shape.name) != nil,
                allowDestructive: allowDestructive)
            if !plan.isEmpty { tables.append(plan) }
        }
        for dropped in script.droppedTables {
            willPlan(dropped.name)
            try drop(dropped, listing, catalog, allowDestructive: allowDestructive)
        }
    }

    private static func plan(
        _ table: SchemaScript.Declaration, _ present: TableShape?, _ defaults: DefaultValues, isReplicated: Bool, allowDestructive: Bool
    ) throws(StoreError) -> TablePlan {
        guard let present else { return TablePlan(table: table, createdIndexes: table.shape.createdIndexes) }
        if !isReplicated { try checkAdoption(table, present) }
        var plan = TablePlan(table: table, isAdopted: !isReplicated, allowsDestruction: allowDestructive && isReplicated)
        plan.change = try TableChange(table, present, defaults, allowDestructive: plan.allowsDestruction)
        let old = present.createdIndexes.map { (index: $0, meaning: $0.meaning(in: present)) }
        let new = table.shape.createdIndexes.map { (index: $0, meaning: $0.meaning(in: table.shape)) }
        plan.droppedIndexes = old.filter { each in !new.contains { $0.meaning === each.meaning } }.map(\.index)
        plan.createdIndexes = new.filter { each in !old.contains { $0.meaning === each.meaning } }.map(\.index)
        return plan
    }

    /// Checks that an existing table can be adopted. It needs the declared columns and no triggers; the rest of its definition is migrated.
    private static func checkAdoption(_ table: SchemaScript.Declaration, _ present: TableShape) throws(StoreError) {
        let name = table.shape.name
        // cr-sqlite's triggers are removed with its other objects (`CorrosionTables`).
        if let trigger = present.triggers.first(where: { !$0.contains("__crsql_") }) {
            throw table.error(
                """
                table '\(name)' exists, is not replicated yet, and has the trigger '\(trigger)': what the trigger writes during a merge \
                would not be replicated; drop the trigger with sqlite3
                """)
        }
        let missing = present.columns.first { table.shape.column(named: $0.name) == nil }
        let new = table.shape.columns.first { present.column(named: $0.name) == nil }
        let other = present.columns.first { column in
            table.shape.column(named: column.name).map { table.shape.affinity(of: $0) != present.affinity(of: column) } ?? false
        }
        guard let column = missing ?? new ?? other else { return }
        throw table.error(
            """
            table '\(name)' exists, is not replicated yet, and differs in column '\(column.name)': declare its existing columns, or \
            rename or drop it with sqlite3
            """)
    }

    private mutating func drop(
        _ dropped: (name: String, file: String, line: Int), _ listing: SchemaListing, _ catalog: any ReplicatedTables,
        allowDestructive: Bool
    ) throws(StoreError) {
        func error(_ message: String) -> StoreError { .schema(file: dropped.file, line: dropped.line, message: message) }
        guard let name = catalog.replicatedName(of: dropped.name) else {
            guard try listing.shape(of: dropped.name) == nil else {
                throw error("won't drop table '\(dropped.name)': it is not replicated; drop it with sqlite3")
            }
            if !catalog.isKnownAsDropped(table: dropped.name) { absentDroppedTables.append(dropped.name) }
            return
        }
        guard allowDestructive else {
            throw error(
                "won't drop table without the destructive flag set (table: '\(dropped.name)'): "
                    + "to delete its data on this node, \(TableChange.advice)")
        }
        if !droppedTables.containsBytewise(name) { droppedTables.append(name) }
    }
}

/// What a `SchemaPlan` has to know about the replication state of a database. The store's catalog provides it.
package protocol ReplicatedTables {
    /// The stored name of the replicated table with this name, ignoring case; nil if there is none.
    func replicatedName(of table: String) -> String?
    /// Whether the table is already recorded as dropped.
    func isKnownAsDropped(table: String) -> Bool
}
