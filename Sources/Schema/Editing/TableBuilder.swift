import PatinaCore
import PatinaSQLite

/// Binds written definitions to a table, and gives them their ids and default names.
struct TableBuilder {
    /// The ids of longer names are cut off.
    private static let idByteLimit = 63
    /// SQLite's limit. It also bounds the searches by name.
    static let objectLimit = 2_000

    var table: DeclaredTable
    /// The table's records, which have every id that was ever used. Nil for a new table.
    private let records: TableRecords?
    /// The definitions are those of an existing database, where the name of a table or column is its name on the wire.
    private let isDescribing: Bool
    private let defaults: DefaultValues
    /// Ids that this builder has assigned.
    private var assigned: Set<SchemaRecordKey.Object> = []
    private(set) var notices: [String] = []

    init(editing table: DeclaredTable, records: TableRecords?, isDescribing: Bool = false, _ defaults: DefaultValues) {
        (self.table, self.records, self.isDescribing, self.defaults) = (table, records, isDescribing, defaults)
    }

    /// Foreign keys are left unbound.
    /// - Parameter isUsed: whether a table ever had an id. Nil to describe an existing table.
    init(creating written: WrittenTable, isUsed: ((String) -> Bool)?, _ defaults: DefaultValues) throws(DDLError) {
        let head = DeclaredTable(
            id: folded(written.name), name: written.name, isStrict: written.isStrict, isWithoutRowid: written.isWithoutRowid,
            annotations: written.annotations)
        self.init(editing: head, records: nil, isDescribing: isUsed == nil, defaults)
        let keys = written.constraints.filter { if case .primaryKey = $0.kind { true } else { false } }
        guard keys.count <= 1 else { throw invalid("table '\(table.name)' has more than one primary key") }
        var keyNames: BytewiseSet = []
        if case .primaryKey(let terms, _) = keys.first?.kind { keyNames = BytewiseSet(terms.compactMap(\.expression.name).map(folded)) }
        for column in written.columns { try append(column, isKey: keyNames.contains(folded(column.column.name))) }
        for (place, column) in written.columns.enumerated() { try bindGenerated(column, at: place) }
        if let key = keys.first { try setKey(key) }
        for constraint in written.constraints where constraint != keys.first { try add(constraint) }
        guard let isUsed else { return }
        // Rows of tables that differ in these cannot be merged, so such tables must not share an id.
        let signature = SchemaPayloadWriter.payload { [table] writer in
            writer.texts(table.keyColumns.flatMap { [$0.id, table.affinity(of: $0).typeName] })
            for flag in [table.isStrict, table.isWithoutRowid, table.isRowidAlias] { writer.flag(flag) }
            if !table.descendingKeys.isEmpty { writer.texts(table.descendingKeys) }
        }
        table.id = Self.id(for: table.name, signature: signature, isUsed: isUsed)
    }

    /// The name in lower case, `@`, a hash of the signature unless that is empty, and a generation if the id was used before. The `@` keeps
    /// it apart from the names that were on the wire before the schema was shared.
    private static func id(for name: String, signature: [UInt8], isUsed: (String) -> Bool) -> String {
        var base = folded(name).prefix(bytes: idByteLimit) + "@"
        if !signature.isEmpty || name.utf8.count > idByteLimit {
            var hasher = Fingerprint.Hasher()
            hasher.combine(folded(name))
            hasher.combine(signature)
            base += String(hasher.finish().low & 0xFF_FFFF | 1 << 24, radix: 16).dropFirst()
        }
        var (id, generation) = (base, 1)
        while isUsed(id) {
            generation += 1
            id = "\(base)#\(generation)"
        }
        return id
    }

    private mutating func assign(_ name: String, signature: [UInt8], _ object: (String) -> SchemaRecordKey.Object) -> String {
        let id = Self.id(for: name, signature: signature) { assigned.contains(object($0)) || records?.hasUsed(object($0)) == true }
        assigned.insert(object(id))
        return id
    }

    mutating func newRuleID(_ name: String) -> String { assign(name, signature: [], SchemaRecordKey.Object.rule) }

    /// Columns that differ in their fill or in being generated do not share an id, so no node ever has to change either.
    mutating func newColumnID(_ column: DeclaredColumn, generatedBy expression: String?) -> String {
        let signature = SchemaPayloadWriter.payload { writer in
            if let expression { writer.text(expression) } else if column.fill != .null { writer.value(column.fill) }
        }
        return isDescribing ? folded(column.name) : assign(column.name, signature: signature, SchemaRecordKey.Object.column)
    }

    private func invalid(_ message: String) -> DDLError { DDLError(.invalidDefinition, message, table: table.name) }

    private func checkRoom(_ count: Int, _ objects: String) throws(DDLError) {
        guard count >= Self.objectLimit else { return }
        throw DDLError(.limitExceeded, "table '\(table.name)' may have at most \(Self.objectLimit) \(objects)", table: table.name)
    }

    // MARK: Columns

    mutating func add(_ written: WrittenColumn) throws(DDLError) {
        try append(written, isKey: false)
        try bindGenerated(written, at: table.columns.count - 1)
    }

    private mutating func append(_ written: WrittenColumn, isKey: Bool) throws(DDLError) {
        var column = written.column
        try checkRoom(table.columns.count, "columns")
        guard table.column(named: column.name) == nil else {
            throw DDLError(.duplicateColumn, "duplicate column name: \(column.name)", table: table.name, column: column.name)
        }
        if isKey { column.isNotNull = true } else if written.generated == nil { column.fill = try fill(of: column) }
        column.id = newColumnID(column, generatedBy: written.generated?.text)
        table.columns.append(column)
    }

    private mutating func bindGenerated(_ written: WrittenColumn, at place: Int) throws(DDLError) {
        guard let expression = written.generated else { return }
        table.columns[place].generated = DeclaredColumn.Generated(expression: try bind(expression), isStored: written.isStored)
    }

    private mutating func fill(of column: DeclaredColumn) throws(DDLError) -> Value {
        guard column.isNotNull || column.defaultSQL != nil else { return .null }
        var shape = ColumnShape(
            number: 0, name: column.name, type: column.type, isNotNull: column.isNotNull, defaultText: column.defaultSQL, keyPosition: 0,
            kind: .ordinary)
        let owner = TableShape(
            name: table.name, sql: "", isWithoutRowid: false, isStrict: table.isStrict, columns: [], indexes: [], hasForeignKey: false)
        if let reason = AllowedSQL.refusal(ofSchema: Array((column.defaultSQL ?? "").utf8)) { throw invalid(reason) }
        do throws(StoreError) {
            let found = try defaults.value(of: shape, in: owner)
            if found.varies, records != nil {
                notices.append(
                    "existing rows get one fixed value in column '\(column.name)', because every node must compute the same: use UPDATE "
                        + "to give them their own")
            }
            guard found.value == .null, column.isNotNull else { return found.value }
            shape.defaultText = SchemaRules.defaultText(for: shape, strict: table.isStrict)
            return try defaults.value(of: shape, in: owner).value
        } catch {
            throw invalid("the default of column '\(column.name)' cannot be evaluated: \(error)")
        }
    }

    private func bind(_ expression: WrittenExpression) throws(DDLError) -> DeclaredExpression {
        try expression.bound(to: table)
    }

    private func columnIDs(_ names: [String]) throws(DDLError) -> [String] {
        try names.map { name throws(DDLError) in
            guard let column = table.column(named: name) else { throw .unknownColumn(name, in: table) }
            return column.id
        }
    }

    /// The columns of a key, without repetitions.
    private func columnIDs(of terms: [WrittenTerm]) throws(DDLError) -> [String] {
        let names = terms.compactMap(\.expression.name)
        guard names.count == terms.count else {
            throw invalid("expressions are not allowed in PRIMARY KEY and UNIQUE constraints: use CREATE UNIQUE INDEX")
        }
        var seen: BytewiseSet = []
        return try columnIDs(names).filter { seen.insert($0).inserted }
    }

    // MARK: Constraints and indexes

    private mutating func setKey(_ key: WrittenConstraint) throws(DDLError) {
        guard case .primaryKey(let terms, let isAutoincrement) = key.kind else { return }
        table.primaryKey = try columnIDs(of: terms)
        (table.primaryKeyName, table.isAutoincrement, table.keyConflictAction) = (key.name, isAutoincrement, key.conflictAction)
        // SQLite makes an INTEGER key the rowid unless DESC is written on the column itself.
        if key.isOnColumn || !table.isRowidAlias { table.descendingKeys = try columnIDs(of: terms.filter(\.isDescending)) }
        if !isDescribing, let collation = terms.compactMap(\.collation).first(where: { folded($0) != "binary" }) {
            throw .keyCollation(collation, in: table)
        }
    }

    mutating func add(_ written: WrittenConstraint) throws(DDLError) {
        try checkRoom(table.constraints.count, "constraints")
        let kind: DeclaredConstraint.Kind
        switch written.kind {
        case .check(let expression): kind = .check(try bind(expression))
        case .unique(let terms): kind = .unique(try columnIDs(of: terms))
        case .primaryKey(let terms, _):
            guard table.logicalKey.isEmpty else { throw invalid("table '\(table.name)' already has a primary key: add UNIQUE instead") }
            let columns = try columnIDs(of: terms)
            for place in table.columns.indices where columns.containsBytewise(table.columns[place].id) {
                table.columns[place].isNotNull = true
            }
            kind = .primaryKey(columns)
        case .foreignKey(var key):
            (key.columns, key.parentTable) = (try columnIDs(key.columns), DeclaredForeignKey.unbound(key.parentTable))
            kind = .foreignKey(key)
        }
        if let action = written.conflictAction, !isDescribing {
            throw DDLError(
                .unsupported,
                "ON CONFLICT \(action) is supported on the primary key and NOT NULL only: put the conflict clause on the INSERT",
                table: table.name)
        }
        var constraint = DeclaredConstraint(id: "", name: "", kind: kind, annotations: written.annotations)
        constraint.name = written.name ?? defaultName(of: constraint)
        // Only an index can have collations of its own.
        if case .unique(let terms) = written.kind, terms.contains(where: { $0.collation != nil }) {
            return try add(
                WrittenIndex(name: constraint.name, table: table.name, terms: terms, isUnique: true, annotations: written.annotations))
        }
        constraint.id = newRuleID(constraint.name)
        table.constraints.append(constraint)
    }

    /// The name that PostgreSQL would choose.
    private func defaultName(of constraint: DeclaredConstraint) -> String {
        var seen: BytewiseSet = []
        var names = constraint.columns.filter { seen.insert($0).inserted }.compactMap { table.column(id: $0)?.name }
        let suffix: String
        switch constraint.kind {
        case .check: (suffix, names) = ("_check", names.count == 1 ? names : [])
        case .unique: suffix = "_key"
        case .primaryKey: (suffix, names) = ("_pkey", [])
        case .foreignKey: suffix = "_fkey"
        }
        let base = ([table.name] + names).joined(separator: "_").prefix(bytes: Self.idByteLimit - suffix.utf8.count) + suffix
        let taken = BytewiseSet(table.rules.map { folded($0.name) })
        var (name, number) = (base, 0)
        while taken.contains(folded(name)) {
            number += 1
            name = base + String(number)
        }
        return name
    }

    mutating func add(_ written: WrittenIndex) throws(DDLError) {
        try checkRoom(table.indexes.count, "indexes")
        var terms: [DeclaredIndex.Term] = []
        for term in written.terms {
            let expression = try bind(term.expression.asIndexTerm)
            // With a repeated column, some versions of SQLite find no row for `(a, b) IN (SELECT …)`.
            if terms.contains(where: { $0.expression == expression && $0.collation.map(folded) === term.collation.map(folded) }) {
                continue
            }
            terms.append(DeclaredIndex.Term(expression: expression, isDescending: term.isDescending, collation: term.collation))
            try checkRoom(terms.count, "terms in an index")
        }
        var index = DeclaredIndex(id: "", name: written.name, terms: terms, isUnique: written.isUnique, annotations: written.annotations)
        if let predicate = written.predicate { index.predicate = try bind(predicate) }
        index.id = newRuleID(written.name)
        table.indexes.append(index)
    }
}

extension String {
    /// The longest prefix of whole Unicode scalars within a size.
    func prefix(bytes limit: Int) -> String {
        var size = 0
        return String(
            UnicodeScalarView(
                unicodeScalars.prefix { scalar in
                    size += UTF8.width(scalar)
                    return size <= limit
                }))
    }
}
