import CSQLite
import PatinaCore

/// Enforces UNIQUE constraints, later primary keys and foreign keys for local writes (`docs/internals/schema.md`).
///
/// The preupdate hook notes the rows that a client's statement changes. When the statement has ended, the enforcer runs the foreign keys'
/// actions and checks those rows. Merges are not captured, so they never reach it.
final class ConstraintEnforcer: RowWatcher {
    /// A referenced key that was deleted or changed.
    private struct ParentChange {
        let rule: Int
        let old: [Value]
        /// Nil for a deletion.
        let new: [Value]?
    }

    /// A key that had children but no parent at the end of a statement. It names its constraint by id, because DDL may follow.
    private struct DeferredKey {
        let table: String
        let constraint: String
        let cause: ViolatedKey.Cause
        let values: [Value]
    }

    private let connection: Connection
    private let context: CaptureContext
    private var cachedRules: ConstraintRules
    /// The changes of the running statement. The limits of the capture buffer bound their number.
    private var uniqueRows: [(rule: Int, identity: [Value])] = []
    private var childRows: [(rule: Int, identity: [Value])] = []
    private var parentChanges: [ParentChange] = []
    private var deferredKeys: [DeferredKey] = []
    /// What SET CONSTRAINTS has chosen in this transaction, for all deferrable constraints and by folded name.
    private var defersAll: Bool?
    private var defersByName: BytewiseDictionary<Bool> = [:]
    /// How the running statement handles conflicts.
    private var conflicts: ConflictPlan?
    private var lastPlan: (sql: String, plan: ConflictPlan?)?

    /// The enforcer must outlive the connection's use.
    init(_ connection: Connection, _ context: CaptureContext, _ catalog: Catalog) throws(StoreError) {
        (self.connection, self.context, cachedRules) = (connection, context, ConstraintRules(catalog))
        let code = sqlite3_create_function_v2(
            connection.handle, CaptureContext.conflictFunction, 1, SQLITE_UTF8, Unmanaged.passUnretained(self).toOpaque(),
            { call, _, arguments in
                guard let call, let enforcer = sqlite3_user_data(call) else { return }
                Unmanaged<ConstraintEnforcer>.fromOpaque(enforcer).takeUnretainedValue().answer(call, sqlite3_value_int64(arguments?[0]))
            }, nil, nil, nil)
        guard code == SQLITE_OK else { throw connection.error(code, sql: nil) }
    }

    var rules: ConstraintRules {
        if let catalog = context.catalog, catalog !== cachedRules.catalog { (cachedRules, lastPlan) = (ConstraintRules(catalog), nil) }
        return cachedRules
    }

    private func answer(_ call: OpaquePointer, _ question: Int64) {
        guard question == ConflictPlan.keyConflict else {
            return sqlite3_result_int(
                call, context.phase == .user && conflicts?.triggers.contains { $0.number == question } == true ? 1 : 0)
        }
        sqlite3_result_error(call, conflicts?.keyConflictMessage ?? "UNIQUE constraint failed", -1)
        // SQLITE_CONSTRAINT_PRIMARYKEY
        sqlite3_result_error_code(call, SQLITE_CONSTRAINT | 6 << 8)
    }

    // MARK: Transactions

    func transactionBegins() {
        // A background restore of a column is captured too, but has no statements that would clear these.
        if hasChanges { (uniqueRows, childRows, parentChanges) = ([], [], []) }
        if !deferredKeys.isEmpty { deferredKeys = [] }
        if !defersByName.isEmpty { defersByName = [:] }
        defersAll = nil
    }

    func transactionEnds() throws(StoreError) { try checkDeferredKeys { _ in true } }

    /// Runs SET CONSTRAINTS.
    func set(_ modes: ConstraintModes) throws(StoreError) {
        for name in modes.names ?? [] { defersByName[folded(name)] = modes.isDeferred }
        if modes.names == nil { (defersAll, defersByName) = (modes.isDeferred, [:]) }
        if !modes.isDeferred { try checkDeferredKeys { !isDeferred($0) } }
    }

    private func isDeferred(_ rule: ForeignKeyRule) -> Bool {
        guard rule.key.deferral != .notDeferrable else { return false }
        return defersByName[folded(rule.constraint.name)] ?? defersAll ?? (rule.key.deferral == .initiallyDeferred)
    }

    /// The keys stay noted, because ROLLBACK TO may undo what has satisfied them.
    private func checkDeferredKeys(of isDue: (ForeignKeyRule) -> Bool) throws(StoreError) {
        guard !deferredKeys.isEmpty else { return }
        var byID: [[String]: ConstraintRules.ForeignKey] = [:]
        for key in rules.foreignKeys where isDue(key.rule) { byID[[key.rule.child.id, key.rule.constraint.id]] = key }
        for deferred in deferredKeys {
            guard let key = byID[[deferred.table, deferred.constraint]], deferred.values.count == key.rule.childColumns.count,
                try parents(of: key, deferred.values) == 0, try hasChildren(key, deferred.values)
            else { continue }
            throw violation(of: key.rule, deferred.cause, deferred.values, "a row references a row that does not exist")
        }
    }

    // MARK: Statements

    /// How a statement's conflict clauses apply to local UNIQUE constraints; nil if they do not.
    func conflictPlan(for sql: String) -> ConflictPlan? {
        let rules = rules
        guard !rules.uniques.isEmpty else { return nil }
        if let lastPlan, lastPlan.sql === sql { return lastPlan.plan }
        let plan = ConflictPlan(sql, rules)
        if sql.utf8.count <= StatementCache.longestText { lastPlan = (sql, plan) }
        return plan
    }

    /// Called before each statement of a client.
    func statementBegins(_ plan: ConflictPlan?) throws(StoreError) {
        if hasChanges { (uniqueRows, childRows, parentChanges) = ([], [], []) }
        conflicts = plan
        guard let plan else { return }
        if let refusal = plan.refusal { throw refusal }
        for trigger in plan.triggers {
            connection.mayHaveTemporaryTriggers = true
            try connection.statement(trigger.definition).run()
        }
    }

    func rowChanges(_ operation: Int32, _ values: HookValues, in table: Table) {
        // `conflictPlan` has refreshed the rules before this statement.
        guard context.catalog === cachedRules.catalog else { return }
        let own = cachedRules.tables[table.place]
        func isAffected(_ fields: [ConstraintRules.Field]) -> Bool {
            operation != SQLITE_UPDATE || values.changesAny(of: fields, in: table)
        }
        if operation != SQLITE_DELETE {
            for rule in own.uniques where isAffected(cachedRules.uniques[rule].fields) {
                uniqueRows.append((rule, values.identity(after: operation, in: table)))
            }
            for rule in own.asChild where isAffected(cachedRules.foreignKeys[rule].childFields) {
                childRows.append((rule, values.identity(after: operation, in: table)))
            }
        }
        guard operation != SQLITE_INSERT else { return }
        for rule in own.asParent {
            let fields = cachedRules.foreignKeys[rule].parentFields
            guard isAffected(fields) else { continue }
            let new = operation == SQLITE_DELETE ? nil : fields.map { values.after($0, in: table) }
            parentChanges.append(ParentChange(rule: rule, old: fields.map { values.before($0, in: table) }, new: new))
        }
    }

    /// Whether `statementEnds` has work.
    var hasChanges: Bool { !(uniqueRows.isEmpty && childRows.isEmpty && parentChanges.isEmpty) }

    /// Runs the actions and checks for the statement that has just ended. It must be called while changes are still captured.
    func statementEnds() throws(StoreError) {
        // An action may change any column.
        context.updates = nil
        var removed: [ParentChange] = []
        var written: [Int: Set<[Value]>] = [:]
        if parentChanges.contains(where: { $0.new == nil }) {
            for (rule, identity) in childRows { written[rule, default: []].insert(identity) }
        }
        while !parentChanges.isEmpty {
            let changes = parentChanges
            parentChanges = []
            removed += try runActions(for: changes, sparing: written)
        }
        for (rule, identity) in uniqueRows {
            guard let values = try firstRow(cachedRules.uniques[rule].query, identity) else { continue }
            throw concealing(cachedRules.uniques[rule].rule.violation(.duplicate, values), about: [cachedRules.uniques[rule].table.name])
        }
        for (rule, identity) in childRows {
            let key = cachedRules.foreignKeys[rule]
            guard let values = try firstRow(key.orphanQuery, identity) else { continue }
            try deferOrFail(key.rule, .missingParent, values, "the referenced row does not exist")
        }
        for change in removed {
            let key = cachedRules.foreignKeys[change.rule]
            guard try parents(of: key, change.old) == 0, try hasChildren(key, change.old) else { continue }
            try deferOrFail(key.rule, .stillReferenced, change.old, Self.stillReferenced)
        }
        (uniqueRows, childRows) = ([], [])
    }

    private static let stillReferenced = "the row is still referenced; delete or change the referencing rows first"

    private func deferOrFail(_ rule: ForeignKeyRule, _ cause: ViolatedKey.Cause, _ values: [Value], _ advice: String) throws(StoreError) {
        guard isDeferred(rule) else { throw violation(of: rule, cause, values, advice) }
        deferredKeys.append(DeferredKey(table: rule.child.id, constraint: rule.constraint.id, cause: cause, values: values))
    }

    private func violation(of rule: ForeignKeyRule, _ cause: ViolatedKey.Cause, _ values: [Value], _ advice: String) -> StoreError {
        concealing(rule.violation(cause, values, advice: advice), about: [rule.child.name, rule.parent.name])
    }

    /// Removes the names from a violation if the token may not know one of the tables.
    private func concealing(_ error: StoreError, about tables: [String]) -> StoreError {
        guard let rights = context.bearer?.rights, error.code == .constraintFailed, !tables.allSatisfy(rights.mayKnow) else { return error }
        return StoreError(
            StoreErrorDetail(.foreignKeyViolation),
            "FOREIGN KEY constraint failed: the change conflicts with a table to which the token \(rights.name) has no right")
    }

    /// Returns the changes whose old key may still have children.
    ///
    /// - Parameter written: by rule, the children that the statement itself has written. Where REPLACE has deleted a parent and inserted it
    ///   again, they belong to the new row.
    private func runActions(for changes: [ParentChange], sparing written: [Int: Set<[Value]>]) throws(StoreError) -> [ParentChange] {
        var unchecked: [ParentChange] = []
        // Children are moved by identity and last, because one parent may have taken the old key of another.
        var moves: [(key: ConstraintRules.ForeignKey, values: [Value])] = []
        var taken: [[Value]: Int64] = [:]
        for change in changes { if let new = change.new { taken[[.integer(Int64(change.rule))] + new, default: 0] += 1 } }
        for change in changes where !change.old.contains(.null) {
            let key = cachedRules.foreignKeys[change.rule]
            let (rule, child) = (key.rule, quoted(key.child.name))
            let action = change.new == nil ? rule.key.onDelete : rule.key.onUpdate
            // The children of a duplicate that a merge has created belong to the remaining duplicates too.
            if action != .noAction, !rule.referencesRealKey, conflicts?.replaces != true,
                try parents(of: key, change.old) > taken[[.integer(Int64(change.rule))] + change.old] ?? 0
            {
                continue
            }
            var selections = [(condition: rule.isChild, values: change.old)]
            if action != .noAction, change.new == nil, let spared = written[change.rule], try parents(of: key, change.old) > 0 {
                selections = try children(of: key, change.old).filter { !spared.contains($0) }.map { (Self.isRow(of: key.child), $0) }
                if selections.isEmpty { continue }
            }
            switch (action, change.new) {
            case (.noAction, _): unchecked.append(change)
            case (.restrict, _):
                if try hasChildren(key, change.old) { throw violation(of: rule, .stillReferenced, change.old, Self.stillReferenced) }
            case (.cascade, nil): for rows in selections { try act(key, "DELETE FROM \(child) WHERE \(rows.condition)", rows.values) }
            case (.cascade, let new?):
                moves += try children(of: key, change.old, collected: moves.count).map { (key, new + $0) }
            case (.setNull, _), (.setDefault, _):
                let values = rule.childColumns.map { "\(quoted($0.name)) = \((action == .setDefault ? $0.defaultSQL : nil) ?? "NULL")" }
                for rows in selections {
                    try act(key, "UPDATE OR ABORT \(child) SET \(values.joined(separator: ", ")) WHERE \(rows.condition)", rows.values)
                }
                // The default may be the removed key.
                if action == .setDefault { unchecked.append(change) }
            }
        }
        for (key, values) in moves {
            let assignments = key.rule.childColumns.map { "\(quoted($0.name)) = ?" }.joined(separator: ", ")
            try act(key, "UPDATE OR ABORT \(quoted(key.child.name)) SET \(assignments) WHERE \(Self.isRow(of: key.child))", values)
        }
        return unchecked
    }

    private static func isRow(of table: Table) -> String { table.identityColumns.map { "\($0) = ?" }.joined(separator: " AND ") }

    private func act(_ key: ConstraintRules.ForeignKey, _ sql: String, _ parameters: [Value]) throws(StoreError) {
        do throws(StoreError) { _ = try firstRow(sql, parameters) } catch { throw concealing(error, about: [key.child.name]) }
    }

    /// The identities of the rows that reference a key.
    ///
    /// - Parameter collected: the rows that the caller holds already.
    private func children(of key: ConstraintRules.ForeignKey, _ values: [Value], collected: Int = 0) throws(StoreError) -> [[Value]] {
        let identity = key.child.identityColumns
        let rows = try connection.statement(
            "SELECT \(identity.joined(separator: ", ")) FROM \(quoted(key.child.name)) WHERE \(key.rule.isChild)")
        defer { rows.clear() }
        try rows.bind(values)
        var found: [[Value]] = []
        while try rows.step() {
            guard collected + found.count < context.largestCascade else {
                throw .tooLarge(message: "the action of a foreign key changes too many rows: split the transaction")
            }
            found.append(rows.values(0..<identity.count))
        }
        return found
    }

    private func parents(of key: ConstraintRules.ForeignKey, _ values: [Value]) throws(StoreError) -> Int64 {
        if case .integer(let count)? = try firstRow(key.parentCountQuery, values)?.first { count } else { 0 }
    }

    private func hasChildren(_ key: ConstraintRules.ForeignKey, _ values: [Value]) throws(StoreError) -> Bool {
        try firstRow("SELECT 1 FROM \(quoted(key.child.name)) WHERE \(key.rule.isChild)", values) != nil
    }

    private func firstRow(_ sql: String, _ parameters: [Value]) throws(StoreError) -> [Value]? {
        let statement = try connection.statement(sql)
        defer { statement.clear() }
        try statement.bind(parameters)
        return try statement.step() ? statement.values(0..<Int(statement.columnCount)) : nil
    }
}
