import PatinaCore

/// Decides what happens at once to each table of a batch. It changes nothing.
final class TablePlanner {
    struct Plan {
        /// The id of the declaration.
        let id: String
        /// Nil if the table has to be created.
        var table: Table?
        var shape: TableShape?
        var current: DeclaredTable?
        /// The declaration that takes effect now; nil if the table is removed.
        var next: DeclaredTable?
        /// What a rebuild makes of it afterwards, if it differs from `next`.
        var target: DeclaredTable?
        var size = TableTransition.Size.empty

        var isChange: Bool { table == nil ? next != nil : next == nil || next != table?.declaration }
    }

    private let replica: ReplicaState
    private let goal: SchemaGoal
    /// Nil if so few tables are planned that each is looked up alone.
    private let listing: SchemaListing?
    private let defaults = DefaultValues()
    /// An empty database in which SQLite checks definitions. It is opened on first use.
    private var scratch: Connection?

    private var connection: Connection { replica.connection }

    /// - Parameter tables: about how many tables it will plan or describe.
    init(_ replica: ReplicaState, _ goal: SchemaGoal, tables: Int) throws(StoreError) {
        (self.replica, self.goal, listing) = (replica, goal, tables > 4 ? try SchemaListing(replica.connection) : nil)
    }

    deinit { scratch?.close() }

    /// Plans these tables, and those that hold a name which one of them needs.
    func plans(for ids: [String]) throws(StoreError) -> [Plan] {
        let all = listing == nil ? nil : try SchemaTextEditor(connection, names: nil)
        var (queue, seen, plans) = (ids[...], BytewiseSet(ids), [Plan]())
        var wanted = BytewiseSet()
        while let id = queue.popFirst() {
            let plan = try plan(id)
            plans.append(plan)
            guard let declared = goal.table(id) else { continue }
            wanted.formUnion(declared.occupiedNames)
            // Looking up a name reads the whole schema.
            let own = BytewiseSet(plan.table == nil ? [] : plan.shape.map { ([$0.name] + $0.indexes.map(\.name)).map(folded) } ?? [])
            let names = declared.occupiedNames.filter { !own.contains($0) }
            guard !names.isEmpty else { continue }
            let objects = if let all { all } else { try SchemaTextEditor(connection, names: names) }
            for name in names {
                guard let object = objects.object(named: name) else { continue }
                guard let holder = replica.catalog.table(named: object.table) else {
                    throw StoreError(
                        StoreErrorDetail(object.type == "index" ? .duplicateIndex : .duplicateTable, table: declared.name),
                        "another program has created the \(object.type) \(object.name) on this node: drop or rename it with sqlite3")
                }
                if seen.insert(folded(holder.wireID)).inserted { queue.append(folded(holder.wireID)) }
            }
        }
        for place in plans.indices where goal.table(plans[place].id) == nil { try giveWay(&plans[place], to: &wanted) }
        return plans
    }

    /// Frees the wanted names that an undeclared table holds. The table is renamed, or removed if it was never written.
    private func giveWay(_ plan: inout Plan, to wanted: inout BytewiseSet) throws(StoreError) {
        guard var next = plan.next, let table = plan.table else { return }
        next.indexes.removeAll { wanted.contains(folded($0.name)) }
        if wanted.contains(folded(next.physicalName)) {
            guard try replica.hasContent(table) else {
                (plan.next, plan.target) = (nil, nil)
                return
            }
            let name = next.name
            repeat {
                next.name = TableTransition.freeName(name, suffix: "_undeclared", &wanted)
            } while try SchemaTextEditor(connection, names: [next.name]).object(named: folded(next.name)) != nil
        }
        (plan.next, plan.target) = (next, next)
    }

    private func plan(_ id: String) throws(StoreError) -> Plan {
        var plan = Plan(id: id, table: replica.catalog.table(onWire: id))
        let declared = goal.table(id)
        guard let table = plan.table else {
            if let declared { plan.shape = try check(declared) }
            (plan.next, plan.target) = (declared, declared)
            return plan
        }
        plan.size = try replica.size(of: table)
        if goal.isRemoved(id) { return plan }
        let (shape, current) = try describe(table)
        (plan.shape, plan.current, plan.next, plan.target) = (shape, current, current, current)
        guard let declared else { return plan }
        let target = plan.size == .empty ? declared : goal.keepingUndeclaredColumns(of: current, in: declared)
        guard target != current else { return plan }
        let targetShape = try check(target)
        try checkKey(current, shape, target, targetShape)
        let stored = try Bookkeeping.readMeta(connection, Table.storedColumnsKey(table.id)) ?? 0
        let transition = TableTransition(
            current: current, target: target, currentShape: shape, targetShape: targetShape, size: plan.size,
            storedColumns: Int(clamping: stored))
        (plan.next, plan.target) = (try transition.immediate(defaults), target)
        return plan
    }

    /// A replicated table's shape, and the declaration that it has or would get.
    func describe(_ table: Table) throws(StoreError) -> (TableShape, DeclaredTable) {
        let found = if let listing { try listing.shape(of: table.name) } else { try connection.shape(of: table.name) }
        guard let shape = found, var current = table.declaration ?? DeclaredTable(describing: shape) else {
            throw StoreError(
                StoreErrorDetail(.unsupported, table: table.name), "the definition of table \(table.name) cannot be part of a shared schema"
            )
        }
        // A table without ordinary columns has a placeholder.
        func names(_ columns: [ColumnShape]) -> [String] { columns.map { folded($0.name) }.filter { $0 != Table.reservedInfix + "_empty" } }
        guard names(shape.columns) === current.columns.map({ folded($0.name) }), names(shape.replicatedColumns).count == table.columns.count
        else {
            throw StoreError(
                StoreErrorDetail(.dependentObjects, table: current.name),
                "another program has changed the columns of table \(current.name) on this node: undo that with sqlite3")
        }
        if table.declaration == nil { try checkIndexes(of: shape, describedAs: current) }
        for place in current.columns.indices where table.declaration == nil {
            guard let number = table.columnNumbers[current.columns[place].name] else { continue }
            current.columns[place].fill = table.columns[number].defaultValue ?? .null
        }
        return (shape, current)
    }

    /// A declaration omits repeated columns. Its text later replaces that of the indexes, which would then misread their entries.
    private func checkIndexes(of shape: TableShape, describedAs table: DeclaredTable) throws(StoreError) {
        for index in shape.indexes {
            let isKey = index.origin == .primaryKey
            let terms = table.indexes.first { folded($0.name) === folded(index.name) }?.terms
            guard let declared = isKey ? table.primaryKey.map(table.descendingKeys.containsBytewise) : terms?.map(\.isDescending) else {
                continue
            }
            let rows = try connection.prepareUncached(
                "SELECT desc FROM pragma_index_xinfo(\(quotedText(index.name)), 'main') WHERE key ORDER BY seqno")
            var stored: [Bool] = []
            while try rows.step() { stored.append(rows.integer(0) != 0) }
            guard stored != declared else { continue }
            throw StoreError(
                StoreErrorDetail(.unsupported, table: table.name),
                "table \(table.name) cannot be part of a shared schema, because \(isKey ? "its primary key" : "the index \(index.name)") "
                    + "is declared with a column twice: remove the repetition from the schema files first")
        }
    }

    /// Clock records and key lists depend on the key, so it can never change. It can differ if this node had other schema files.
    private func checkKey(
        _ current: DeclaredTable, _ shape: TableShape, _ target: DeclaredTable, _ targetShape: TableShape
    ) throws(StoreError) {
        let affinities = [current, target].map { table in table.keyColumns.map(table.affinity(of:)) }
        let generated = current.columns.allSatisfy { old in
            target.column(id: old.id).map { ($0.generated == nil) == (old.generated == nil) } ?? true
        }
        guard
            current.primaryKey !== target.primaryKey || current.descendingKeys !== target.descendingKeys || affinities[0] != affinities[1]
                || shape.keying != targetShape.keying || current.isStrict != target.isStrict || !generated
        else { return }
        throw StoreError(
            StoreErrorDetail(.unsupported, table: target.name),
            "table \(target.name) differs from its declaration in the primary key, STRICT, WITHOUT ROWID or a generated column, which "
                + "cannot be changed: stop its writers on all hosts, copy its rows into a new table, and drop it")
    }

    /// Lets SQLite check a definition, which an edit of `sqlite_schema` would not do. This node's SQLite may lack a function.
    private func check(_ table: DeclaredTable) throws(StoreError) -> TableShape {
        let database = if let scratch { scratch } else { try Connection.scratch() }
        scratch = database
        defer { try? database.execute("DROP TABLE IF EXISTS \(quoted(table.physicalName))") }
        do throws(StoreError) {
            for sql in [table.physicalText] + table.physicalIndexes.map(table.physicalText(of:)) { try database.prepareUncached(sql).run() }
            if let shape = try database.shape(of: table.physicalName) { return shape }
        } catch {
            guard !error.isPassing else { throw error }
            throw StoreError(StoreErrorDetail(.invalidDefinition, table: table.name), "table \(table.name): \(error)")
        }
        throw StoreError(StoreErrorDetail(.invalidDefinition, table: table.name), "table \(table.name) has no valid definition")
    }
}

extension DeclaredTable {
    /// Describes a table that no declaration has made; nil if its definition is not understood.
    init?(describing shape: TableShape) {
        guard let table = DeclaredSchema(describing: [shape.sql] + shape.createdIndexes.compactMap(\.sql)).tables.first else { return nil }
        self = table
    }
}

extension Table {
    /// The key in `__patina_meta` of `TableTransition.storedColumns`.
    static func storedColumnsKey(_ id: Int64) -> String { "stored-columns-\(id)" }
}

extension ReplicaState {
    /// Whether any version may have left a row or a tombstone in the table.
    func hasContent(_ table: Table) throws(StoreError) -> Bool {
        table.mayHaveTombstones || catalog.mayHaveHeldRows ? true : try size(of: table) != .empty
    }

    func size(of table: Table) throws(StoreError) -> TableTransition.Size {
        let limit = options.sharedSchema.smallTableRows
        let rows = try connection.integer("SELECT count(*) FROM (SELECT 1 FROM \(quoted(table.name)) LIMIT \(limit + 1))")
        return rows == 0 ? .empty : rows <= limit ? .small : .large
    }
}
