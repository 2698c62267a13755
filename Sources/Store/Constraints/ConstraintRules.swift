import CSQLite
import PatinaCore

/// The local constraints of a catalog's visible tables, arranged for checking each changed row.
struct ConstraintRules {
    /// A stored column, as the preupdate hook addresses it.
    enum Field: Hashable {
        case key(Int)
        case value(Int)
    }

    final class Unique {
        let rule: UniqueRule
        let table: Table
        /// A row is checked again only when one of these changes. Duplicates that merges have created can thus still be updated.
        let fields: [Field]
        let query: String
        /// These two are empty unless the rule has a search.
        let valuesQuery: String
        let otherRowsQuery: String

        init(rule: UniqueRule, table: Table, fields: [Field]) {
            (self.rule, self.table, self.fields, query) = (rule, table, fields, rule.duplicateQuery(in: table))
            let parameters = (rule.search?.terms ?? []).indices.map { "?\(table.identityColumns.count + $0 + 1)" }
            valuesQuery = rule.search == nil ? "" : rule.valuesQuery(in: table)
            otherRowsQuery = rule.search == nil ? "" : rule.otherRows(in: table, with: parameters)
        }
    }

    final class ForeignKey {
        let rule: ForeignKeyRule
        let child: Table
        let childFields: [Field]
        let parentFields: [Field]
        let orphanQuery: String
        let parentCountQuery: String
        /// Whether it references a locally unique key and has an ON UPDATE action.
        let actsOnUniqueUpdate: Bool

        init(rule: ForeignKeyRule, child: Table, childFields: [Field], parentFields: [Field]) {
            (self.rule, self.child, self.childFields, self.parentFields) = (rule, child, childFields, parentFields)
            (orphanQuery, parentCountQuery) = (rule.orphanQuery(in: child), rule.parentCountQuery)
            actsOnUniqueUpdate = rule.key.onUpdate != .noAction && !rule.referencesRealKey
        }
    }

    struct SpelledColumn {
        let name: String
        let field: Field
        let codec: any KeyCodec
    }

    /// The numbers of the rules that concern one table.
    struct OfTable {
        var uniques: [Int] = []
        /// The rule of the table's own key, which is not among `uniques`.
        var primaryKey: Int?
        /// The columns of all keys in which a value has other spellings than the port's.
        var spelledColumns: [SpelledColumn] = []
        var lists: [(field: Field, list: SpellingList)] = []
        var asChild: [Int] = []
        var asParent: [Int] = []
    }

    let catalog: Catalog
    private(set) var uniques: [Unique] = []
    private(set) var foreignKeys: [ForeignKey] = []
    /// By the table's place in the catalog.
    private(set) var tables: [OfTable]

    init(_ catalog: Catalog, _ writes: WriteHistory) {
        self.catalog = catalog
        tables = Array(repeating: OfTable(), count: catalog.tables.count)
        let visible = catalog.visibleTablesByID
        for table in catalog.tables {
            guard let declaration = table.declaration, !declaration.isHidden else { continue }
            // A row whose key changes is a new row.
            let keys = table.keyColumns.indices.map(Field.key)
            var keyIDs = declaration.primaryKey
            for rule in UniqueRule.all(of: declaration) {
                keyIDs += rule.index.terms.compactMap(\.column)
                if rule.isTableKey {
                    tables[table.place].primaryKey = uniques.count
                } else {
                    tables[table.place].uniques.append(uniques.count)
                }
                let fields = keys + Self.fields(declaration.dependencies(of: rule.index.columns), of: table)
                uniques.append(Unique(rule: rule, table: table, fields: fields))
                follow(rule.search, in: table, writes)
            }
            for rule in ForeignKeyRule.all(of: declaration, parents: { visible[$0]?.declaration }) {
                guard let parent = visible[rule.parent.id] else { continue }
                keyIDs += rule.key.columns
                follow(rule.searches?.child, in: table, writes)
                follow(rule.searches?.parent, in: parent, writes)
                let parentFields = Self.fields(rule.key.parentColumns, of: parent)
                if Self.enforcesForeignKeys(rule.child) { tables[table.place].asChild.append(foreignKeys.count) }
                if parentFields.count == rule.parentColumns.count, Self.enforcesForeignKeys(rule.parent) {
                    tables[parent.place].asParent.append(foreignKeys.count)
                }
                foreignKeys.append(
                    ForeignKey(
                        rule: rule, child: table,
                        childFields: keys + Self.fields(declaration.dependencies(of: rule.key.columns), of: table),
                        parentFields: parentFields))
            }
            for column in declaration.columns where keyIDs.containsBytewise(column.id) {
                guard let codec = KeyCodecs.codec(of: column), let field = Self.fields([column.id], of: table).first else { continue }
                tables[table.place].spelledColumns.append(SpelledColumn(name: column.name, field: field, codec: codec))
            }
        }
    }

    private mutating func follow(_ search: KeySearch?, in table: Table, _ writes: WriteHistory) {
        guard let search else { return }
        for case (let term, let list?) in zip(search.terms, search.lists) {
            guard let column = term.column, column.generated == nil, let field = Self.fields([column.id], of: table).first else { continue }
            list.follow(writes)
            tables[table.place].lists.append((field, list))
        }
    }

    /// An annotation suspends the checks and actions that writes to its table would cause, for example while fixtures are loaded.
    private static func enforcesForeignKeys(_ table: DeclaredTable) -> Bool { table.annotations[key: "pg.triggers"] != "disabled" }

    /// The fields of the columns with these ids, except generated ones.
    private static func fields(_ ids: [String], of table: Table) -> [Field] {
        ids.compactMap { id in
            if let place = table.declaration?.primaryKey.bytewiseIndex(of: id) { return .key(place) }
            guard let name = table.declaration?.column(id: id)?.name else { return nil }
            return table.columns.firstIndex { folded($0.name) === folded(name) }.map(Field.value)
        }
    }
}

extension Catalog {
    /// The tables that have a declaration and are not dropped, by its id.
    var visibleTablesByID: BytewiseDictionary<Table> {
        var visible: BytewiseDictionary<Table> = [:]
        for table in tables {
            if let declaration = table.declaration, !declaration.isHidden { visible[declaration.id] = table }
        }
        return visible
    }
}

extension HookValues {
    /// Whether an update changes one of the fields.
    func changesAny(of fields: [ConstraintRules.Field], in table: Table) -> Bool {
        fields.contains { field in
            switch field {
            case .key(let place): !isKeyUnchanged(table.keyCapture[place].hook, table.keyCapture[place].affinity)
            case .value(let number): change(number, of: table).isChanged
            }
        }
    }

    func before(_ field: ConstraintRules.Field, in table: Table) -> Value {
        switch field {
        case .key(let place): return oldKey(table.keyCapture[place].hook).normalized(table.keyCapture[place].affinity).copied
        case .value(let number):
            let column = table.capture[number]
            if column.hasDefault, isMissingFromOld(column.hook) { return table.columns[number].shortRecordValue }
            return old(column.hook).normalized(column.affinity).copied
        }
    }

    /// The value after an insert or an update.
    func after(_ operation: Int32, _ field: ConstraintRules.Field, in table: Table) -> Value {
        let column =
            switch field {
            case .key(let place): table.keyCapture[place]
            case .value(let number): table.capture[number]
            }
        return (operation == SQLITE_INSERT ? inserted(column.hook) : updated(column.hook)).normalized(column.affinity).copied
    }

    /// The values of `Table.identityColumns` after an insert or an update.
    func identity(after operation: Int32, in table: Table) -> [Value] {
        guard table.keying == .packedKey else { return [.integer(newRowid)] }
        return table.keyCapture.map { (operation == SQLITE_INSERT ? inserted($0.hook) : updated($0.hook)).normalized($0.affinity).copied }
    }
}
