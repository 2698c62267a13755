import PatinaCore

extension DeclaredTable {
    /// The table's name in SQLite. A hidden table has a reserved one, so that clients cannot write it and its own name is free.
    package var physicalName: String { isHidden ? Table.hiddenPrefix + id : name }

    func physicalName(of index: DeclaredIndex) -> String {
        isHidden && !index.name.containsBytes(of: Table.reservedInfix) ? "\(physicalName) \(index.id)" : index.name
    }

    var physicalText: String { PhysicalSchemaText.createTable(self, name: physicalName, enforcing: true) }

    func physicalText(of index: DeclaredIndex) -> String {
        PhysicalSchemaText.createIndex(index, of: self, name: physicalName(of: index), tableName: physicalName)
    }

    /// The names that the table and its indexes occupy in SQLite, in lower case.
    var occupiedNames: [String] { ([physicalName] + physicalIndexes.map(physicalName(of:))).map(folded) }

    /// The words in indexes and generated columns that would start to mean a column of that name. A declared expression names columns by
    /// id and has no strings in double quotes, which leaves only two.
    var capturableNames: BytewiseSet {
        let indexed = indexes.flatMap { $0.terms.map(\.expression) } + indexes.compactMap(\.predicate)
        let texts = (indexed + columns.compactMap(\.generated?.expression)).map { folded(self.sql(of: $0)) }
        return BytewiseSet(["true", "false"].filter { word in texts.contains { $0.containsBytes(of: word) } })
    }

    /// The index of this table whose b-tree can serve as `other`.
    func physicalIndex(like other: DeclaredIndex) -> DeclaredIndex? {
        physicalIndexes.first { $0.id === other.id && $0.terms == other.terms && $0.predicate == other.predicate }
    }
}

/// Finds the part of a table's change that takes effect at once, because `InPlaceRules` allow it. A rebuild does the rest.
struct TableTransition {
    enum Size {
        case empty
        /// At most `SharedSchemaOptions.smallTableRows` rows.
        case small
        case large
    }

    let current: DeclaredTable
    let target: DeclaredTable
    /// How SQLite reads the texts of `current` and `target`.
    let currentShape: TableShape
    let targetShape: TableShape
    let size: Size
    /// Every stored record has this many leading columns. A record that lacks a column reads it from the DEFAULT clause.
    let storedColumns: Int

    /// A declaration between `current` and `target` that the stored rows already satisfy. It has all names of `target`.
    func immediate(_ defaults: DefaultValues) throws(StoreError) -> DeclaredTable {
        if size == .empty { return target }
        var next = target
        var taken = BytewiseSet(target.columns.map { folded($0.name) })
        let rules = InPlaceRules(for: targetShape, capturableNames: current.capturableNames, defaults)
        next.columns = try current.columns.enumerated().map { place, column throws(StoreError) in
            guard let wanted = target.column(id: column.id) else { return dropped(column, &taken) }
            return try immediate(column, wanted, at: place, rules)
        }
        for column in target.columns where current.column(id: column.id) == nil {
            if let appended = try appended(column, rules, defaults) { next.columns.append(appended) }
        }
        let present = BytewiseSet(next.columns.map(\.id))
        let unbuilt = BytewiseSet(target.physicalIndexes.filter { !$0.columns.allSatisfy(present.contains) || !isAvailable($0) }.map(\.id))
        next.indexes.removeAll { unbuilt.contains($0.id) }
        next.constraints.removeAll { unbuilt.contains($0.id) || !$0.columns.allSatisfy(present.contains) }
        return next
    }

    /// A dropped column until the rebuild removes it. Under its own name it would accept writes, and no insertion may have to name it.
    private func dropped(_ column: DeclaredColumn, _ taken: inout BytewiseSet) -> DeclaredColumn {
        var (dropped, suffix) = (column, "__dropped")
        dropped.name = Self.freeName(column.name.containsBytes(of: suffix) ? column.name : column.name + suffix, suffix: "_", &taken)
        if column.isNotNull, column.defaultSQL == nil, column.generated == nil {
            dropped.defaultSQL = "(\(current.shownFill(of: column).readableLiteral))"
        }
        return dropped
    }

    /// Returns the name, with a suffix if it is taken, and marks the result as taken.
    static func freeName(_ name: String, suffix: String, _ taken: inout BytewiseSet) -> String {
        var (candidate, number) = (name, 1)
        while !taken.insert(folded(candidate)).inserted {
            candidate = name + suffix + (number > 1 ? "\(number)" : "")
            number += 1
        }
        return candidate
    }

    private func immediate(_ column: DeclaredColumn, _ wanted: DeclaredColumn, at place: Int, _ rules: InPlaceRules) throws(StoreError)
        -> DeclaredColumn
    {
        // Every row has a value in each key column.
        let isKey = target.primaryKey.containsBytewise(column.id)
        func stored(_ column: DeclaredColumn, in table: DeclaredTable) -> InPlaceRules.Column<DeclaredColumn.Generated?> {
            InPlaceRules.Column(
                affinity: table.affinity(of: column), strictType: table.isStrict ? column.type : nil, collation: column.collation,
                generation: column.generated, isNotNull: isKey || column.isNotNull, unwritten: isKey ? .null : table.shownFill(of: column))
        }
        var next = stored(column, in: current).mayBecome(stored(wanted, in: target)) ? wanted : column
        (next.name, next.annotations, next.defaultSQL) = (wanted.name, wanted.annotations, column.defaultSQL)
        if column.defaultSQL !== wanted.defaultSQL, let old = currentShape.column(named: column.name),
            let new = targetShape.column(named: wanted.name),
            try rules.mayChangeDefault(of: old, to: new.defaultText, isInEveryRecord: isKey || place < storedColumns)
        {
            next.defaultSQL = wanted.defaultSQL
        }
        return next
    }

    /// The form in which a new column can be added behind the stored ones; nil if it needs a rebuild.
    private func appended(_ column: DeclaredColumn, _ rules: InPlaceRules, _ defaults: DefaultValues) throws(StoreError) -> DeclaredColumn?
    {
        // Without an ordinary column, the records have a placeholder's NULL where the new column would be.
        guard current.columns.contains(where: { $0.generated == nil }) else { return nil }
        guard var shape = targetShape.column(named: column.name) else { return nil }
        let fill = try defaults.stored(target.shownFill(of: column), in: target.affinity(of: column))
        if try rules.mayAppend(shape, showing: fill) { return column }
        // The fill can stand in for a constant default until the rebuild, so that the column is usable at once.
        guard try !defaults.value(of: shape, in: targetShape).varies else { return nil }
        var interim = column
        if case .text(let bytes) = fill {
            guard !bytes.contains(0) else { return nil }
            interim.defaultSQL = quotedText(String(decoding: bytes, as: UTF8.self))
        } else {
            interim.defaultSQL = fill == .null ? nil : fill.literal
        }
        shape.defaultText = interim.defaultSQL
        return try rules.mayAppend(shape, showing: fill) ? interim : nil
    }

    /// An expression may fail for a row, and only a rebuild can hold that row's values.
    private func isAvailable(_ index: DeclaredIndex) -> Bool {
        if current.physicalIndex(like: index) != nil { return true }
        let isPlain = index.predicate == nil && index.terms.allSatisfy { $0.column != nil }
        return size == .small && isPlain && index.columns.allSatisfy { target.column(id: $0)?.generated == nil }
    }
}
