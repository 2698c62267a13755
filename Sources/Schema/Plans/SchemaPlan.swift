import PatinaCore
import PatinaSQLite

/// What has to be done to a database so that it has the declared tables. What would lose data is planned only when it is allowed.
package struct SchemaPlan {
    package struct TablePlan {
        package var table: SchemaScript.Declaration
        /// Nil when there is no such table yet.
        package var change: TableChange?
        /// The table is there, without clocks: its rows become one local version.
        package var isAdopted = false
        package var droppedIndexes: [IndexShape] = []
        package var createdIndexes: [IndexShape] = []
        package var allowsDestruction = false
        /// Some rows do not fit the new definition as they are. They show defaults, and what was written is held; or they are named.
        package var movesRowByRow = false

        /// What to do about a row that does not fit; nil when it shows defaults.
        package var adviceForRows: String? {
            if allowsDestruction { return nil }
            let change = "change the row first"
            return isAdopted ? change : "\(change); or, to show defaults in place of what does not fit, \(TableChange.advice)"
        }

        package var isEmpty: Bool { change?.isEmpty == true && !isAdopted && droppedIndexes.isEmpty && createdIndexes.isEmpty }

        /// Nothing but the places of columns changes.
        package var movesColumnsAlone: Bool {
            change?.changesOrderAlone == true && !isAdopted && droppedIndexes.isEmpty && createdIndexes.isEmpty
        }
    }

    /// Only tables that need something.
    package var tables: [TablePlan] = []
    /// Replicated tables that go.
    package private(set) var droppedTables: [String] = []
    /// Tables that the files say are dropped and that are not here: changes of peers for them are left out from now on.
    package private(set) var foregoneTables: [String] = []

    package var isEmpty: Bool { tables.isEmpty && droppedTables.isEmpty && foregoneTables.isEmpty }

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
        plan.droppedIndexes = old.filter { each in !new.contains { $0.meaning == each.meaning } }.map(\.index)
        plan.createdIndexes = new.filter { each in !old.contains { $0.meaning == each.meaning } }.map(\.index)
        return plan
    }

    /// What a table that was there may not have. Its columns have to be the declared ones; the rest of its definition is made to fit.
    private static func checkAdoption(_ table: SchemaScript.Declaration, _ present: TableShape) throws(StoreError) {
        let name = table.shape.name
        // Those of cr-sqlite go with the rest of it (`CorrosionTables`).
        if let trigger = present.triggers.first(where: { !$0.contains("__crsql_") }) {
            throw table.error(
                """
                table '\(name)' exists, is not replicated yet, and has the trigger '\(trigger)': what it writes when rows come from other \
                nodes would stay here; drop the trigger with sqlite3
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
            table '\(name)' exists, is not replicated yet, and differs in column '\(column.name)': declare the columns that it has, or \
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
            if !catalog.isKnownAsDropped(table: dropped.name) { foregoneTables.append(dropped.name) }
            return
        }
        guard allowDestructive else {
            throw error(
                "won't drop table without the destructive flag set (table: '\(dropped.name)'): to lose its data here, \(TableChange.advice)"
            )
        }
        if !droppedTables.contains(name) { droppedTables.append(name) }
    }
}

/// What a `SchemaPlan` has to know about the replication state of a database. The store's catalog provides it.
package protocol ReplicatedTables {
    /// The stored name of the replicated table with this name, ignoring case; nil if there is none.
    func replicatedName(of table: String) -> String?
    /// Whether the table is already recorded as dropped.
    func isKnownAsDropped(table: String) -> Bool
}
