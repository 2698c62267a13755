import PatinaCore
import Synchronization

/// A stored expression of the PostgreSQL port that was translated for another type of a column.
package struct OutdatedExpression: Sendable {
    package typealias Finder = @Sendable (DeclaredTable) -> [OutdatedExpression]

    /// Such as `constraint "positive"`.
    package let object: String
    /// The name of the column whose type has changed.
    package let input: String
    /// The id of the column that it generates, if any.
    package let generated: String?

    package init(object: String, input: String, generated: String?) {
        (self.object, self.input, self.generated) = (object, input, generated)
    }

    fileprivate struct Provider { let find: Finder }

    fileprivate static let provider = Mutex<Provider?>(nil)

    /// A table with such an expression refuses writes, so DDL must not leave a new one.
    static func refuseNew(in new: DeclaredTable, since old: DeclaredTable) throws(StoreError) {
        guard !new.isHidden, let find = provider.withLock({ $0 })?.find, case let found = find(new), found.count > find(old).count,
            let first = found.first
        else { return }
        throw StoreError(
            StoreErrorDetail(.unsupported),
            "the \(first.object) of table \(new.name) was created for the present type of column \(first.input): change the type on the "
                + "PostgreSQL port, or drop that object first")
    }

    /// Only the port knows its types, so it provides the rule together with `ExpressionFunctions`.
    package static func provide(_ find: @escaping Finder) { provider.withLock { $0 = Provider(find: find) } }
}

/// Finds the differences between the tables and their declarations, and publishes them in the `DefinitionGate`.
struct DefinitionGaps {
    let replica: ReplicaState

    private var state: SharedSchemaState { replica.shared }

    /// - Parameter isCommitting: readers may still see the previous commit, so its gaps stay until the next call.
    func publish(isCommitting: Bool) throws(StoreError) {
        guard state.guardsDefinitions, state.isActive else { return }
        if state.gaps.revision != revision {
            let gaps = try find()
            // Sessions plan with the declarations of these tables.
            if !gaps.isEmpty || !state.gaps.found.isEmpty { replica.noteNewDeclarations() }
            state.gaps = (revision, gaps, false)
        }
        guard !state.gaps.isPublished else { return }
        let gaps = state.gaps.found
        state.gate.publish(isCommitting ? gaps + state.gate.current.filter { !gaps.contains($0) } : gaps)
        state.gaps.isPublished = !isCommitting
    }

    /// Throws if a statement of a client's open transaction would notice a gap.
    func admit(_ statement: Statement) throws(StoreError) {
        guard state.gate.current.refusal(of: statement) != nil else { return }
        // The transaction itself may have closed the gap.
        try (state.hasTransaction ? find() : state.gaps.found).admit(statement)
    }

    private var revision: UInt64 {
        let failures = state.failures.isEmpty ? 0 : UInt64(state.failures.sortedKeys.count)
        return (replica.schemaRevision &+ replica.clusterRecordRevision) << 20 &+ failures << 1 &+ (state.isDue ? 1 : 0)
    }

    private func find() throws(StoreError) -> [DefinitionGap] {
        var gaps: [DefinitionGap] = []
        for change in try PostponedRebuilds(replica: replica).all(includesEarlier: true) where change.affectsStatements {
            guard !change.old.isHidden || !change.new.isHidden else { continue }
            gaps.append(try gap(of: change))
        }
        guard let provider = OutdatedExpression.provider.withLock({ $0 }) else { return gaps }
        for table in replica.catalog.tables {
            guard let declared = table.declaration, !declared.isHidden, case let outdated = provider.find(declared),
                let first = outdated.first
            else { continue }
            var gap = DefinitionGap(table: declared.name, cause: .outdatedExpression(first.object), names: [folded(declared.name)])
            let generated = BytewiseSet(outdated.compactMap(\.generated))
            gap.changed = BytewiseSet(
                declared.columns.filter { !generated.isDisjoint(with: declared.dependencies(of: [$0.id])) }.map { folded($0.name) })
            gap.checked = BytewiseSet(declared.columns.map { folded($0.name) })
            gaps.append(gap)
        }
        return gaps
    }

    private func gap(of change: TableRedefinition) throws(StoreError) -> DefinitionGap {
        let (old, new) = (change.old, change.new)
        func names(_ ids: [String]) -> [String] {
            ids.flatMap { [old.column(id: $0), new.column(id: $0)] }.compactMap { $0?.name }.map(folded)
        }
        var gap = DefinitionGap(
            table: new.name, cause: state.failures[new.id] == nil ? .rebuild : .failedRebuild, names: [folded(old.name), folded(new.name)])
        gap.isTotal = old.physicalName !== new.physicalName
        gap.changed = BytewiseSet(names(change.differingColumns))
        gap.checked = BytewiseSet(names(change.uncheckedColumns))
        gap.defaulted = names(new.columns.filter { $0.generated == nil && $0.defaultSQL !== old.column(id: $0.id)?.defaultSQL }.map(\.id))
        if change.changesConstrainedColumns(since: old), case let schema = try replica.declarations().schema,
            case let linked = PostponedRebuilds.linkedTables(to: new, in: schema), linked.count > 1
        {
            gap.linked = BytewiseSet(linked.map(folded))
        }
        return gap
    }
}
