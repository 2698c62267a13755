import PatinaCore

/// What a rebuild has to do to get a table from one declaration to another. The table and its remaining columns keep their names.
struct RebuildPlan {
    /// A column whose shown values may change, because of its type, its fill or a new NOT NULL.
    struct ConvertedColumn {
        let old: DeclaredColumn
        let new: DeclaredColumn
    }

    struct Index {
        let declaration: DeclaredIndex
        /// The name that it has in the database after the swap.
        let name: String
    }

    let table: Table
    let from: DeclaredTable
    let to: DeclaredTable
    private(set) var converted: [ConvertedColumn] = []
    /// The dropped columns that have values of their own.
    let dropped: [DeclaredColumn]
    /// The indexes whose entries stay the same, with their present names. They keep their pages, because rows keep their identity.
    private(set) var keptIndexes: [(presentName: String, index: Index)] = []
    private(set) var newIndexes: [Index] = []

    /// - Parameter existingIndexes: the folded names of the table's indexes in the database.
    init(table: Table, from: DeclaredTable, to: DeclaredTable, existingIndexes: BytewiseSet, indexName: (DeclaredIndex) -> String) {
        (self.table, self.from, self.to) = (table, from, to)
        dropped = from.replicatedColumns.filter { to.column(id: $0.id) == nil }
        // The ids of the columns whose index entries may change.
        var changed: BytewiseSet = []
        for new in to.columns {
            guard let old = from.column(id: new.id), old.generated == new.generated else {
                changed.insert(new.id)
                continue
            }
            if old.collation.map(folded) !== new.collation.map(folded) { changed.insert(new.id) }
            let hasOtherType = to.isStrict ? folded(old.type) !== folded(new.type) : from.affinity(of: old) != to.affinity(of: new)
            let hasOtherFill = !from.shownFill(of: old).isIdentical(to: to.shownFill(of: new))
            guard hasOtherType || hasOtherFill || new.isNotNull && !old.isNotNull, !to.primaryKey.containsBytewise(new.id) else { continue }
            changed.insert(new.id)
            if new.generated == nil { converted.append(ConvertedColumn(old: old, new: new)) }
        }
        changed = BytewiseSet(to.columns.map(\.id).filter { !changed.isDisjoint(with: to.dependencies(of: [$0])) })
        // A column named `true` or `false` changes what that word means in every expression.
        let redefinesWord = ["true", "false"].contains { from.column(named: $0) == nil && to.column(named: $0) != nil }
        let present = redefinesWord ? [] : from.physicalIndexes
        for index in to.physicalIndexes {
            let target = Index(declaration: index, name: indexName(index))
            if let old = present.first(where: { $0.id === index.id }), old.terms == index.terms, old.predicate == index.predicate,
                changed.isDisjoint(with: index.columns), existingIndexes.contains(folded(indexName(old)))
            {
                keptIndexes.append((indexName(old), target))
            } else {
                newIndexes.append(target)
            }
        }
    }

    /// Equal for two plans only if one can continue the other's work.
    var signature: String {
        let tables = [from, to].map { definition(storing: $0, name: table.name) }
        let fills = to.replicatedColumns.map { "\($0.id) \(to.shownFill(of: $0).literal)" }
        let indexes = newIndexes.map { PhysicalSchemaText.createIndex($0.declaration, of: to, name: "new", tableName: table.name) }
        return (tables + fills + dropped.map { "\($0.id) with clocks" } + indexes).joined(separator: "\n")
    }

    /// The definition of a table that stores rows exactly as `declaration` does, without an index for its key.
    func definition(storing declaration: DeclaredTable, name: String) -> String {
        var bare = declaration
        (bare.isAutoincrement, bare.keyConflictAction, bare.primaryKeyName) = (false, nil, nil)
        if table.keying == .rowid { (bare.primaryKey, bare.descendingKeys) = ([], []) }
        return PhysicalSchemaText.createUncheckedTable(bare, name: name)
    }

    /// The SQL for the columns that identify a row before the swap.
    var oldIdentity: [String] { identity(in: from) }
    /// The same in the shadow table, where a new column may have taken a name of the rowid.
    var newIdentity: [String] { identity(in: to) }

    private func identity(in declaration: DeclaredTable) -> [String] {
        table.keying == .rowid || declaration.hasHiddenKey ? [declaration.rowidName] : declaration.keyColumns.map { quoted($0.name) }
    }

    /// The key columns, unless they are the identity.
    var separateKey: [String] { table.keying == .rowid ? to.keyColumns.map { quoted($0.name) } : [] }

    /// The replicated columns that both declarations have.
    var commonColumns: [DeclaredColumn] { to.replicatedColumns.filter { from.column(id: $0.id) != nil } }

    /// The definition of an auxiliary table that has the identity and the key of each row, followed by `values` values.
    func auxiliaryDefinition(name: String, values: Int) -> String {
        let identity = numberedNames("i", oldIdentity.count)
        let others = (numberedNames("k", separateKey.count) + numberedNames("v", values)).map { ", \($0)" }.joined()
        guard table.keying == .packedKey else { return "CREATE TABLE \(quoted(name)) (i0 INTEGER PRIMARY KEY\(others))" }
        let list = identity.joined(separator: ", ")
        return "CREATE TABLE \(quoted(name)) (\(list)\(others), PRIMARY KEY (\(list))) WITHOUT ROWID"
    }

    /// The start of an INSERT of all stored columns: the identity, the separate key, then the replicated columns.
    func insertion(into name: String) -> String {
        let columns = newIdentity + separateKey + to.replicatedColumns.map { quoted($0.name) }
        return "INSERT OR ABORT INTO \(quoted(name)) (\(columns.joined(separator: ", ")))"
    }
}
