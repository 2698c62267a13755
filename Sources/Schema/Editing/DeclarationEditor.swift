import PatinaCore
import PatinaSQLite

/// Works out what one statement does to the declared tables, and validates the result.
struct DeclarationEditor {
    let declarations: SchemaDeclarations
    let context: DDLContext
    let defaults = DefaultValues()
    var plan: SchemaWritePlan
    /// The new versions of the tables that change, and their ids in the order of their first change.
    private var edited: BytewiseDictionary<DeclaredTable> = [:]
    private var editedIDs: [String] = []

    static func plan(
        _ declarations: SchemaDeclarations, _ context: DDLContext, _ body: (inout DeclarationEditor) throws(DDLError) -> Void
    ) throws(DDLError) -> SchemaWritePlan {
        var editor = DeclarationEditor(declarations, context)
        try body(&editor)
        for id in editor.editedIDs { try editor.write(id) }
        return editor.plan
    }

    private init(_ declarations: SchemaDeclarations, _ context: DDLContext) {
        (self.declarations, self.context, plan) = (declarations, context, SchemaWritePlan(milliseconds: context.milliseconds))
    }

    func table(id: String) -> DeclaredTable? { edited[id] ?? declarations.editableTable(id: id) }

    func builder(for table: DeclaredTable) -> TableBuilder {
        TableBuilder(editing: table, records: declarations.records[table.id], defaults)
    }

    mutating func store(_ table: DeclaredTable) {
        if edited.updateValue(table, forKey: table.id) == nil { editedIDs.append(table.id) }
    }

    // MARK: Statements

    mutating func run(_ command: DDLStatement.Command) throws(DDLError) {
        switch command {
        case .createTable(let written, let ifNotExists):
            if ifNotExists, declarations.table(named: written.name) != nil { return skip("table '\(written.name)' already exists") }
            let builder = try TableBuilder(creating: written, isUsed: declarations.hasUsed(table:), defaults)
            plan.table = builder.table.id
            try finish(builder)
        case .dropTable(let name, let ifExists, let cascades):
            guard var table = try target(name, ifExists: ifExists) else { return }
            table.isHidden = true
            store(table)
            releaseForeignKeys(to: table, cascades: cascades)
        case .alterTable(let name, let ifExists, let alterations):
            guard let table = try target(name, ifExists: ifExists) else { return }
            var builder = builder(for: table)
            for alteration in alterations { try alter(&builder, alteration) }
            let name = folded(table.name)
            if folded(builder.table.name) !== name, context.configuredTables.contains(where: { folded($0) === name }) {
                builder.table.remember(configuredName: name)
            }
            try finish(builder)
        case .createIndex(let written, let ifNotExists):
            guard let table = try target(written.table, ifExists: false) else { return }
            if ifNotExists, declarations.table(ofIndex: written.name) != nil { return skip("index '\(written.name)' already exists") }
            var builder = builder(for: table)
            try builder.add(written)
            try finish(builder)
        case .dropIndex(let name, let ifExists): try changeIndex(name, ifExists: ifExists) { $0.remove(at: $1) }
        case .renameIndex(let name, let ifExists, let new): try changeIndex(name, ifExists: ifExists) { $0[$1].name = new }
        case .annotateIndex(let name, let ifExists, let change):
            try changeIndex(name, ifExists: ifExists) { $0[$1].annotations[key: change.key] = change.value }
        }
    }

    mutating func skip(_ reason: String) { plan.notices.append("\(reason), skipping") }

    private mutating func target(_ name: String, ifExists: Bool) throws(DDLError) -> DeclaredTable? {
        guard let id = declarations.table(named: name)?.id else {
            guard ifExists else { throw .unknownTable(name) }
            skip("table '\(name)' does not exist")
            return nil
        }
        plan.table = id
        return table(id: id)
    }

    private mutating func changeIndex(_ name: String, ifExists: Bool, _ change: (inout [DeclaredIndex], Int) -> Void) throws(DDLError) {
        guard var table = declarations.table(ofIndex: name).flatMap({ table(id: $0.id) }),
            let place = table.indexes.firstIndex(where: { folded($0.name) === folded(name) })
        else {
            guard ifExists else { throw DDLError(.unknownIndex, "no such index: \(name)", constraint: name) }
            return skip("index '\(name)' does not exist")
        }
        plan.table = table.id
        change(&table.indexes, place)
        store(table)
    }

    // MARK: Foreign keys

    /// Binds the table's new foreign keys, and those of other tables that wait for a table with its name.
    private mutating func finish(_ builder: TableBuilder) throws(DDLError) {
        var table = builder.table
        plan.notices += builder.notices
        let before = declarations.editableTable(id: table.id)
        let known = BytewiseSet(before?.constraints.map(\.id) ?? [])
        for (place, constraint) in table.constraints.enumerated() where !known.contains(constraint.id) {
            guard let key = constraint.foreignKey else { continue }
            let name = String(decoding: key.parentTable.utf8.dropFirst(), as: UTF8.self)
            guard let parent = name === folded(table.name) ? table : declarations.table(named: name) else {
                plan.notices.append("constraint '\(constraint.name)' is not enforced until table '\(name)' is created")
                continue
            }
            let bound = try key.bound(to: parent)
            try Self.checkUnique(bound.parentColumns, in: parent)
            table.constraints[place].kind = .foreignKey(bound)
        }
        store(table)
        if before?.name !== table.name { adoptForeignKeys(table) }
    }

    private static func checkUnique(_ columns: [String], in parent: DeclaredTable) throws(DDLError) {
        if let generated = columns.compactMap(parent.column(id:)).first(where: { $0.generated != nil }) {
            throw DDLError(
                .unsupported, "a foreign key cannot refer to the generated column '\(generated.name)': refer to the primary key",
                table: parent.name, column: generated.name)
        }
        let indexes = parent.physicalIndexes.filter { $0.isUnique && $0.predicate == nil }
        let keys = [parent.primaryKey] + indexes.map { $0.terms.map { $0.column ?? "" } }
        if keys.contains(where: { BytewiseSet($0) == BytewiseSet(columns) }) { return }
        throw DDLError(
            .invalidDefinition,
            "a foreign key must refer to a primary key or to UNIQUE columns, which (\(parent.nameList(columns))) of table "
                + "'\(parent.name)' are not", table: parent.name)
    }

    /// The foreign keys of other tables whose `parentTable` is this, with the ids of their tables.
    func foreignKeys(to parent: String) -> [(table: String, constraint: DeclaredConstraint)] {
        var seen: BytewiseSet = [parent]
        return (declarations.children[parent] ?? []).filter { seen.insert($0).inserted }.sorted { $0.precedes($1) }.flatMap { id in
            (table(id: id)?.constraints ?? []).filter { $0.foreignKey?.parentTable === parent }.map { (id, $0) }
        }
    }

    /// Replaces a constraint's foreign key, or drops the constraint.
    mutating func replace(_ constraint: DeclaredConstraint, of id: String, by key: DeclaredForeignKey?) {
        guard var child = table(id: id), let place = child.constraints.firstIndex(where: { $0.id === constraint.id }) else { return }
        if let key {
            child.constraints[place].kind = .foreignKey(key)
        } else {
            child.constraints.remove(at: place)
            plan.notices.append("constraint '\(constraint.name)' of table '\(child.name)' is dropped too")
        }
        store(child)
    }

    /// As in SQLite, the foreign keys to a dropped table wait for the next table with its name. Migration tools replace a table that way.
    mutating func releaseForeignKeys(to parent: DeclaredTable, cascades: Bool) {
        for (id, constraint) in foreignKeys(to: parent.id) {
            var key = cascades ? nil : constraint.foreignKey
            let names = key?.parentColumns.map { parent.column(id: $0)?.name ?? $0 } ?? []
            key?.parentTable = DeclaredForeignKey.unbound(parent.name)
            key?.parentColumns = names
            replace(constraint, of: id, by: key)
        }
    }

    mutating func adoptForeignKeys(_ parent: DeclaredTable) {
        for (id, constraint) in foreignKeys(to: DeclaredForeignKey.unbound(parent.name)) {
            if let key = try? constraint.foreignKey?.bound(to: parent) {
                replace(constraint, of: id, by: key)
            } else if let child = table(id: id), !child.isHidden {
                plan.notices.append("constraint '\(constraint.name)' of table '\(child.name)' does not fit this table and is not enforced")
            }
        }
    }

    // MARK: Records

    private mutating func write(_ id: String) throws(DDLError) {
        let old = declarations.editableTable(id: id)
        guard let new = edited[id], new != old else { return }
        let names = new.isHidden ? [] : [new.name] + new.indexes.map(\.name)
        var seen: BytewiseSet = []
        for (place, name) in names.enumerated() {
            let owner = declarations.owners[folded(name)]
            guard !seen.insert(folded(name)).inserted || (owner.map { $0.table !== id } ?? false) else { continue }
            let isTable = owner.map { $0.object == .table } ?? (folded(name) === folded(new.name))
            throw DDLError(
                place == 0 ? .duplicateTable : .duplicateIndex, "\(isTable ? "table" : "index") \(name) already exists", table: new.name,
                constraint: place == 0 ? nil : name)
        }
        if !new.isHidden {
            plan.notices += try TableValidation(old: old, new: new).run(allowsLocalConstraints: context.allowsLocalConstraints)
        }
        plan.write(from: old, to: new, declarations.records[id] ?? TableRecords(id: id))
        keepConflictNames(new, names: seen)
    }

    /// An object that lost its name in a conflict keeps the replacement when the name becomes free. Otherwise a table that was just dropped
    /// would seem to be still there.
    private mutating func keepConflictNames(_ new: DeclaredTable, names: BytewiseSet) {
        var losers = declarations.displaced.filter { loser in
            declarations.owners[folded(loser.claim.name)]?.table === new.id && !names.contains(folded(loser.claim.name))
        }
        losers += (declarations.local[new.id]?.displaced ?? []).filter { loser in
            if case .column = loser.claim.object { return new.column(named: loser.claim.name) == nil }
            return !new.constraints.contains { folded($0.name) === folded(loser.claim.name) }
        }
        for loser in losers {
            let key = SchemaRecordKey(loser.claim.table, loser.claim.object, .name)
            let written = plan.writes.filter { $0.key.table === key.table && $0.key.object == key.object }.map(\.key.attribute)
            if written.contains(.name) || written.contains(.removed) { continue }
            plan.put(key) { $0.text(loser.name) }
            guard case .column(let id) = key.object, !written.contains(.notNull), new.column(id: id)?.isNotNull == false else { continue }
            plan.put(SchemaRecordKey(key.table, key.object, .notNull)) { $0.flag(false) }
        }
    }
}
