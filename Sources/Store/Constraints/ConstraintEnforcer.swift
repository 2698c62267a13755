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

    /// What SET CONSTRAINTS has chosen, for all deferrable constraints and by folded name.
    private struct Deferrals {
        var all: Bool?
        var byName: BytewiseDictionary<Bool> = [:]

        var isEmpty: Bool { all == nil && byName.isEmpty }
    }

    private let connection: Connection
    private let context: CaptureContext
    private var cachedRules: ConstraintRules
    /// The changes of the running statement. The limits of the capture buffer bound their number.
    private var uniqueRows: [(rule: Int, identity: [Value])] = []
    private var childRows: [(rule: Int, identity: [Value])] = []
    private var parentChanges: [ParentChange] = []
    /// Inserted values of a referenced UNIQUE key. An upsert may have changed their previous owner.
    private var insertedParents: [(rule: Int, key: [Value])] = []
    private var deferredKeys: [DeferredKey] = []
    private var deferrals = Deferrals()
    /// The deferrals when savepoint number n was opened. A savepoint without an entry had none.
    private var savedDeferrals: [Deferrals] = []
    /// How the running statement handles conflicts.
    private var conflicts: ConflictPlan?
    private var lastPlanner: ConflictPlanner?
    /// The first error of the running statement that the preupdate hook has found.
    private var rowError: StoreError?

    /// The enforcer must outlive the connection's use.
    init(_ connection: Connection, _ context: CaptureContext, _ catalog: Catalog) throws(StoreError) {
        (self.connection, self.context, cachedRules) = (connection, context, ConstraintRules(catalog, context.writes))
        let code = sqlite3_create_function_v2(
            connection.handle, CaptureContext.conflictFunction, -1, SQLITE_UTF8, Unmanaged.passUnretained(self).toOpaque(),
            { call, count, arguments in
                guard let call, count > 0, let pointer = sqlite3_user_data(call) else { return }
                let enforcer = Unmanaged<ConstraintEnforcer>.fromOpaque(pointer).takeUnretainedValue()
                let question = sqlite3_value_int64(arguments?[0])
                guard count > 1 else { return enforcer.answer(call, question) }
                let values = (2..<Int(count)).compactMap { arguments?[$0] }.map { Value(argument: $0) }
                enforcer.answer(call, rule: Int(question), term: Int(sqlite3_value_int64(arguments?[1])), values)
            }, nil, nil, nil)
        guard code == SQLITE_OK else { throw connection.error(code, sql: nil) }
    }

    var rules: ConstraintRules {
        if context.catalog !== cachedRules.catalog { forgetRows() }
        return cachedRules
    }

    func forgetRows() {
        guard let catalog = context.catalog else { return }
        (cachedRules, lastPlanner, context.writes.includesMerges) = (ConstraintRules(catalog, context.writes), nil, false)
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

    /// Returns one term of a key as an existing row spells it, or as given if no row has the key.
    private func answer(_ call: OpaquePointer, rule: Int, term: Int, _ values: [Value]) {
        guard context.phase == .user, conflicts?.ruleNumbers.contains(rule) == true, let search = cachedRules.uniques[rule].rule.search,
            values.count == search.terms.count, values.indices.contains(term)
        else { return }
        do throws(StoreError) { (try search.existing(values, connection) ?? values)[term].giveResult(to: call) } catch {
            if error.isOutOfMemory { return sqlite3_result_error_nomem(call) }
            sqlite3_result_error(call, error.description, -1)
            if error.code == .constraintFailed { sqlite3_result_error_code(call, SQLITE_CONSTRAINT | 1 << 8) }
            if error == .interrupted { sqlite3_result_error_code(call, SQLITE_INTERRUPT) }
        }
    }

    // MARK: Transactions

    func transactionBegins() {
        // A background restore of a column is captured too, but has no statements that would clear these.
        forgetChanges()
        if !deferredKeys.isEmpty { deferredKeys = [] }
        if !deferrals.isEmpty || !savedDeferrals.isEmpty { (deferrals, savedDeferrals) = (Deferrals(), []) }
    }

    func savepointOpened(_ number: Int) {
        guard number >= 0, !deferrals.isEmpty || !savedDeferrals.isEmpty else { return }
        while savedDeferrals.count <= number { savedDeferrals.append(Deferrals()) }
        savedDeferrals[number] = deferrals
    }

    func rolledBack(to number: Int) { deferrals = savedDeferrals.indices.contains(number) ? savedDeferrals[number] : Deferrals() }

    func transactionEnds() throws(StoreError) { try checkDeferredKeys { _ in true } }

    /// Runs SET CONSTRAINTS.
    func set(_ modes: ConstraintModes) throws(StoreError) {
        for name in modes.names ?? [] { deferrals.byName[folded(name)] = modes.isDeferred }
        if modes.names == nil { deferrals = Deferrals(all: modes.isDeferred) }
        if !modes.isDeferred { try checkDeferredKeys { !isDeferred($0) } }
    }

    private func isDeferred(_ rule: ForeignKeyRule) -> Bool {
        guard rule.key.deferral != .notDeferrable else { return false }
        return deferrals.byName[folded(rule.constraint.name)] ?? deferrals.all ?? (rule.key.deferral == .initiallyDeferred)
    }

    /// The keys stay noted, because ROLLBACK TO may undo what has satisfied them.
    private func checkDeferredKeys(of isDue: (ForeignKeyRule) -> Bool) throws(StoreError) {
        guard !deferredKeys.isEmpty else { return }
        context.writes.statement += 1
        var byID: [[String]: ConstraintRules.ForeignKey] = [:]
        for key in rules.foreignKeys where isDue(key.rule) { byID[[key.rule.child.id, key.rule.constraint.id]] = key }
        for deferred in deferredKeys {
            guard let key = byID[[deferred.table, deferred.constraint]], deferred.values.count == key.rule.childColumns.count,
                try lookup(key).isOrphaned(deferred.cause == .missingParent ? .ofChild(deferred.values) : .ofParent(deferred.values))
            else { continue }
            throw violation(of: key.rule, deferred.cause, deferred.values, "a row references a row that does not exist")
        }
    }

    // MARK: Statements

    /// How a statement's conflict clauses apply to local UNIQUE constraints; nil if they do not.
    func conflictPlan(for sql: String) throws(StoreError) -> ConflictPlan? {
        let rules = rules
        guard !rules.uniques.isEmpty else { return nil }
        if lastPlanner?.sql === sql { return try lastPlanner?.plan(rules, connection) }
        var planner = ConflictPlanner(sql, rules)
        let plan = try planner.plan(rules, connection)
        if sql.utf8.count <= StatementCache.longestText { lastPlanner = planner }
        return plan
    }

    private func forgetChanges() {
        if hasChanges { (uniqueRows, childRows, parentChanges, insertedParents, rowError) = ([], [], [], [], nil) }
    }

    /// Called before each statement of a client.
    func statementBegins(_ plan: ConflictPlan?) throws(StoreError) {
        forgetChanges()
        context.writes.statement += 1
        conflicts = plan
        guard let plan else { return }
        if let refusal = plan.refusal { throw refusal }
        for trigger in plan.triggers {
            connection.mayHaveTemporaryTriggers = true
            try connection.statement(trigger.definition).run()
        }
    }

    func noteSpellings(_ operation: Int32, _ values: HookValues, in table: Table) {
        guard context.catalog === cachedRules.catalog else { return }
        for (field, list) in cachedRules.tables[table.place].lists {
            if operation == SQLITE_UPDATE, !values.changesAny(of: [field], in: table) { continue }
            if operation != SQLITE_INSERT { list.note(values.before(field, in: table)) }
            if operation != SQLITE_DELETE { list.note(values.after(operation, field, in: table)) }
        }
    }

    func rowChanges(_ operation: Int32, _ values: HookValues, in table: Table) {
        if operation != SQLITE_INSERT { context.writes.lastRemoval = context.writes.transaction }
        // `conflictPlan` has refreshed the rules before this statement.
        guard context.catalog === cachedRules.catalog else { return }
        let own = cachedRules.tables[table.place]
        if !own.lists.isEmpty { noteSpellings(operation, values, in: table) }
        var respelled: [ConstraintRules.Field] = []
        if !own.spelledColumns.isEmpty, operation != SQLITE_DELETE, rowError == nil {
            do throws(StoreError) { respelled = try checkSpellings(own.spelledColumns, operation, values, in: table) } catch {
                rowError = error
            }
        }
        func isAffected(_ fields: [ConstraintRules.Field]) -> Bool {
            operation != SQLITE_UPDATE
                || values.changesAny(of: respelled.isEmpty ? fields : fields.filter { !respelled.contains($0) }, in: table)
        }
        if operation != SQLITE_DELETE {
            if let rule = own.primaryKey, isAffected(cachedRules.uniques[rule].fields) {
                uniqueRows.append((rule, values.identity(after: operation, in: table)))
            }
            for rule in own.uniques where isAffected(cachedRules.uniques[rule].fields) {
                uniqueRows.append((rule, values.identity(after: operation, in: table)))
            }
            for rule in own.asChild where isAffected(cachedRules.foreignKeys[rule].childFields) {
                childRows.append((rule, values.identity(after: operation, in: table)))
            }
        }
        for rule in own.asParent {
            let key = cachedRules.foreignKeys[rule]
            let fields = key.parentFields
            if operation == SQLITE_INSERT {
                if key.actsOnUniqueUpdate { insertedParents.append((rule, fields.map { values.after(operation, $0, in: table) })) }
                continue
            }
            guard isAffected(fields) else { continue }
            let new = operation == SQLITE_DELETE ? nil : fields.map { values.after(operation, $0, in: table) }
            parentChanges.append(ParentChange(rule: rule, old: fields.map { values.before($0, in: table) }, new: new))
        }
    }

    /// Throws if a write gives a key column another spelling than the port's. Returns the columns in which an update changes only the
    /// spelling. Such a repair affects no constraint.
    private func checkSpellings(_ columns: [ConstraintRules.SpelledColumn], _ operation: Int32, _ values: HookValues, in table: Table)
        throws(StoreError) -> [ConstraintRules.Field]
    {
        var respelled: [ConstraintRules.Field] = []
        for column in columns where operation == SQLITE_INSERT || values.changesAny(of: [column.field], in: table) {
            let new = values.after(operation, column.field, in: table)
            if let correct = try column.codec.correction(of: new) {
                let advice = correct.contentBytes <= Self.shownValueBytes ? "as \(correct.readableLiteral)" : "through that port"
                let error = StoreError(
                    StoreErrorDetail(.checkViolation, table: table.name, column: column.name),
                    "key column \(table.name).\(column.name) takes only the spelling of the PostgreSQL port: write the value \(advice)")
                throw concealing(error, about: [table.name])
            }
            if operation == SQLITE_UPDATE, let old = try column.codec.value(of: values.before(column.field, in: table)),
                try column.codec.value(of: new) == old
            {
                respelled.append(column.field)
            }
        }
        return respelled
    }

    /// Longer values are left out of an error message.
    private static let shownValueBytes = 200

    /// Whether `statementEnds` has work.
    var hasChanges: Bool {
        !(uniqueRows.isEmpty && childRows.isEmpty && parentChanges.isEmpty && insertedParents.isEmpty && rowError == nil)
    }

    /// Runs the actions and checks for the statement that has just ended. It must be called while changes are still captured.
    func statementEnds() throws(StoreError) {
        // An action may change any column.
        context.updates = nil
        var removed: [ParentChange] = []
        var written: [Int: Set<[Value]>] = [:]
        if parentChanges.contains(where: { $0.new == nil }) {
            for (rule, identity) in childRows { written[rule, default: []].insert(identity) }
        }
        while !parentChanges.isEmpty, rowError == nil {
            let changes = parentChanges
            parentChanges = []
            removed += try runActions(for: changes, sparing: written)
        }
        if let rowError { throw rowError }
        var needsSearch: [Int: Bool] = [:]
        for (rule, identity) in uniqueRows {
            let unique = cachedRules.uniques[rule]
            if let search = unique.rule.search, needsSearch[rule] == nil {
                needsSearch[rule] = try search.mayFindOtherSpellings(connection)
            }
            guard let values = try duplicatedValues(of: identity, unique, search: needsSearch[rule] == true ? unique.rule.search : nil)
            else { continue }
            throw concealing(unique.rule.violation(.duplicate, values), about: [unique.table.name])
        }
        for (rule, identity) in childRows {
            let key = cachedRules.foreignKeys[rule]
            guard let values = try connection.firstRow(key.orphanQuery, identity),
                try key.rule.searches == nil ? true : lookup(key).parents(of: .ofChild(values)) == 0
            else { continue }
            try deferOrFail(key.rule, .missingParent, values, "the referenced row does not exist")
        }
        for change in removed {
            let key = cachedRules.foreignKeys[change.rule]
            guard try lookup(key).isOrphaned(.ofParent(change.old)) else { continue }
            try deferOrFail(key.rule, .stillReferenced, change.old, Self.stillReferenced)
        }
        (uniqueRows, childRows, insertedParents) = ([], [], [])
    }

    /// The indexed values of a row if another row has equal ones.
    private func duplicatedValues(of identity: [Value], _ unique: ConstraintRules.Unique, search: KeySearch?) throws(StoreError) -> [Value]?
    {
        guard let search else { return unique.rule.isTableKey ? nil : try connection.firstRow(unique.query, identity) }
        guard let values = try connection.firstRow(unique.valuesQuery, identity), !values.contains(.null) else { return nil }
        for spelling in try search.spellings(of: search.key(of: values), connection) {
            guard try connection.firstRow(unique.otherRowsQuery, identity + spelling) != nil else { continue }
            try search.requireReadable(spelling, for: values)
            return values
        }
        return nil
    }

    private static let stillReferenced = "the row is still referenced; delete or change the referencing rows first"

    private func deferOrFail(_ rule: ForeignKeyRule, _ cause: ViolatedKey.Cause, _ values: [Value], _ advice: String) throws(StoreError) {
        guard isDeferred(rule) || cause == .missingParent && deferrals.byName[ReservedNames.parentChecks] == true else {
            throw violation(of: rule, cause, values, advice)
        }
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
        var moves = CascadedUpdates()
        var taken: [[Value]: Int64] = [:]
        func identity(_ rule: Int, _ values: [Value]) throws(StoreError) -> [Value] {
            [.integer(Int64(rule))] + (try cachedRules.foreignKeys[rule].rule.searches?.parent.identity(of: values) ?? values)
        }
        for change in changes { if let new = change.new { taken[try identity(change.rule, new), default: 0] += 1 } }
        for (rule, key) in insertedParents { taken[try identity(rule, key), default: 0] += 1 }
        for change in changes where !change.old.contains(.null) {
            let key = cachedRules.foreignKeys[change.rule]
            let (rule, child) = (key.rule, quoted(key.child.name))
            let action = change.new == nil ? rule.key.onDelete : rule.key.onUpdate
            // A type change runs no actions, not even those of a foreign key that its client may not drop.
            guard action != .noAction, rule.parent.column(named: ReservedNames.conversionColumn) == nil else {
                unchecked.append(change)
                continue
            }
            let old = ForeignKeyRows.Key.ofParent(change.old)
            // The children of a duplicate that a merge has created belong to the remaining duplicates too.
            if !rule.referencesRealKey || rule.searches != nil, conflicts?.replaces != true,
                try lookup(key).parents(of: old, except: rule.referencesRealKey ? change.old : nil) > taken[
                    identity(change.rule, change.old)] ?? 0
            {
                continue
            }
            var selections = try lookup(key).childSpellings(old).map { (condition: rule.isChild, values: $0) }
            if change.new == nil, let spared = written[change.rule], try lookup(key).parents(of: old) > 0 {
                selections = try lookup(key).children(of: old).filter { !spared.contains($0) }.map { (Self.isRow(of: key.child), $0) }
                if selections.isEmpty { continue }
            }
            switch (action, change.new) {
            case (.noAction, _): break
            case (.restrict, _):
                if try lookup(key).hasChildren(old) { throw violation(of: rule, .stillReferenced, change.old, Self.stillReferenced) }
            case (.cascade, nil): for rows in selections { try act(key, "DELETE FROM \(child) WHERE \(rows.condition)", rows.values) }
            case (.cascade, let new?):
                let rows = try lookup(key).children(of: old, collected: moves.rows.count)
                guard !rows.isEmpty else { continue }
                let values: [Value]
                do throws(StoreError) { values = try rule.childValues(for: new) } catch { throw concealing(error, about: [key.child.name]) }
                for row in rows { moves.assign(values, toChild: row, of: key) }
            case (.setNull, _), (.setDefault, _):
                guard let defaults = action == .setNull ? rule.childColumns.map({ _ in "NULL" }) : try rule.childDefaults() else {
                    guard try lookup(key).hasChildren(old) else { continue }
                    let mayKnow = context.bearer?.rights.mayKnow(key.child.name) != false
                    throw mayKnow ? rule.defaultRefusal : violation(of: rule, .stillReferenced, change.old, Self.stillReferenced)
                }
                let values = zip(rule.childColumns, defaults).map { "\(quoted($0.name)) = \($1)" }
                for rows in selections {
                    try act(key, "UPDATE OR ABORT \(child) SET \(values.joined(separator: ", ")) WHERE \(rows.condition)", rows.values)
                }
                // The default may be the removed key.
                if action == .setDefault { unchecked.append(change) }
            }
        }
        for row in moves.rows {
            let (key, values) = (row.key, row.values + row.identity)
            let assignments = row.columns.map { "\(quoted($0)) = ?" }.joined(separator: ", ")
            try act(key, "UPDATE OR ABORT \(quoted(key.child.name)) SET \(assignments) WHERE \(Self.isRow(of: key.child))", values)
        }
        return unchecked
    }

    private func lookup(_ key: ConstraintRules.ForeignKey) -> ForeignKeyRows {
        ForeignKeyRows(key: key, connection: connection, largestCascade: context.largestCascade)
    }

    private static func isRow(of table: Table) -> String { table.identityColumns.map { "\($0) = ?" }.joined(separator: " AND ") }

    private func act(_ key: ConstraintRules.ForeignKey, _ sql: String, _ parameters: [Value]) throws(StoreError) {
        do throws(StoreError) { _ = try connection.firstRow(sql, parameters) } catch { throw concealing(error, about: [key.child.name]) }
    }
}
