import PatinaCore

/// What has to be done to a database so that it has the declared tables. What would lose data is planned only when it is allowed.
struct SchemaPlan {
    struct TablePlan {
        var table: SchemaScript.Declaration
        /// Nil when there is no such table yet.
        var change: TableChange?
        /// The table is there, without clocks: its rows become one local version.
        var isAdopted = false
        var droppedIndexes: [IndexShape] = []
        var createdIndexes: [IndexShape] = []
        var allowsDestruction = false
        /// Some rows do not fit the new definition as they are. They show defaults, and what was written is held; or they are named.
        var movesRowByRow = false

        /// What to do about a row that does not fit; nil when it shows defaults.
        var adviceForRows: String? {
            if allowsDestruction { return nil }
            let change = "change the row first"
            return isAdopted ? change : "\(change); or, to show defaults in place of what does not fit, \(TableChange.advice)"
        }

        var isEmpty: Bool { change?.isEmpty == true && !isAdopted && droppedIndexes.isEmpty && createdIndexes.isEmpty }

        /// Nothing but the places of columns changes.
        var movesColumnsAlone: Bool { change?.changesOrderAlone == true && !isAdopted && droppedIndexes.isEmpty && createdIndexes.isEmpty }
    }

    /// Only tables that need something.
    var tables: [TablePlan] = []
    /// Replicated tables that go.
    private(set) var droppedTables: [String] = []
    /// Tables that the files say are dropped and that are not here: changes of peers for them are left out from now on.
    private(set) var foregoneTables: [String] = []

    var isEmpty: Bool { tables.isEmpty && droppedTables.isEmpty && foregoneTables.isEmpty }

    init(_ script: SchemaScript, _ connection: Connection, _ catalog: Catalog, allowDestructive: Bool) throws(StoreError) {
        let listing = try SchemaListing(connection)
        let defaults = DefaultValues()
        for table in script.tables {
            let plan = try Self.plan(
                table, try listing.shape(of: table.shape.name), defaults, isReplicated: catalog.table(named: table.shape.name) != nil,
                allowDestructive: allowDestructive)
            if !plan.isEmpty { tables.append(plan) }
        }
        for dropped in script.droppedTables {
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
        _ dropped: (name: String, file: String, line: Int), _ listing: SchemaListing, _ catalog: Catalog, allowDestructive: Bool
    ) throws(StoreError) {
        func error(_ message: String) -> StoreError { .schema(file: dropped.file, line: dropped.line, message: message) }
        guard let table = catalog.table(named: dropped.name) else {
            guard try listing.shape(of: dropped.name) == nil else {
                throw error("won't drop table '\(dropped.name)': it is not replicated; drop it with sqlite3")
            }
            if !catalog.dropped.contains(DroppedName(table: dropped.name)) { foregoneTables.append(dropped.name) }
            return
        }
        guard allowDestructive else {
            throw error(
                "won't drop table without the destructive flag set (table: '\(dropped.name)'): to lose its data here, \(TableChange.advice)"
            )
        }
        if !droppedTables.contains(table.name) { droppedTables.append(table.name) }
    }
}
