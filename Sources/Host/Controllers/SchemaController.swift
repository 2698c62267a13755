import PatinaProtocol
import PatinaStore

/// Connects the shared schema to the state of the cluster. It tells the store when to refuse DDL, seeds the schema once every host can
/// follow it, and keeps a new host from being ready before it has the tables.
package final class SchemaController: Controller {
    /// The delay of a review after a change of the members, which bounds the cost of many changes at once.
    private static let memberDelay = Duration.milliseconds(20)
    /// The interval of reviews while the schema is not seeded, in addition to one millisecond per member.
    private static let unseededInterval = Duration.milliseconds(250)
    /// The most failures that are remembered as logged.
    private static let loggedLimit = 1_000
    private static let retryDelay = Duration.seconds(10)
    /// A rebuild for which statements have waited this long is a health problem, because they are about to fail.
    private static let waitReportTime = Duration.seconds(30)

    /// Nil until the writer's first turn.
    package internal(set) var summary: SchemaSummary?
    private let isEnabled: Bool
    /// The node had never synced when it started.
    private var isNewHost = true
    private var hasAppliedFiles: Bool
    /// The files are a `SchemaSeed`, so their tables do not exist until the schema is seeded.
    private var areFilesSeed = false
    private var isWorking = false
    private var retryAt: Instant?
    private var refusal: String?
    private var loggedFailures: [SharedSchemaStatus.PendingTable] = []
    /// Why the files could not be applied, or the schema could not be seeded.
    private var failure: Symptom?
    private var seedWaitsSince = Instant.zero
    /// Since when statements have had to wait for the rebuild of each table, by name.
    private var waitsSince: BytewiseDictionary<Instant> = [:]
    /// The last value of `Store.isBehindPeers`.
    private var isBehind = false
    /// The last value of `Store.migrations.support`.
    private var support = MigrationSupport.complete
    /// The last value of `Store.migrations.expressionSupport`.
    private var expressionSupport = MigrationSupport.complete

    /// - Parameter hasAppliedFiles: false if the schema files were left until the node knows that its cluster has no shared schema.
    init(isEnabled: Bool, hasAppliedFiles: Bool) { (self.isEnabled, self.hasAppliedFiles) = (isEnabled, hasAppliedFiles) }

    /// The node must not be ready yet, because tables are still missing.
    var delaysReadiness: Bool {
        guard isEnabled else { return false }
        guard let summary, !isWorking else { return true }
        return summary.isShared ? isNewHost && summary.isChanging : !hasAppliedFiles || areFilesSeed
    }

    // MARK: Inputs

    package func handle(_ input: ControllerInput, in context: any ControllerContext) {
        switch input {
        case .started where !isEnabled:
            // A store follows its cluster's shared schema whatever the configuration says, but must not change it unchecked.
            refuse("set db.schema = \"shared\" on this host, and restart the agent", in: context)
        case .started:
            isNewHost = !context.view.mayAnswer
            note(.unknown, in: context)
            if context.view.evidence != .noPeers { note(expressions: .unknown, in: context) }
            review(in: context)
        case .schemaChanged(let summary):
            take(summary, in: context)
            if isEnabled { context.wake(self, at: context.now + Self.memberDelay) }
        case .schemaFilesApplied: (hasAppliedFiles, areFilesSeed, failure) = (true, false, nil)
        case .membersChanged, .review: if isEnabled { context.wake(self, at: context.now + Self.memberDelay) }
        // At once, so that a client that has seen the node ready can change the schema.
        case .viewChanged, .timer: if isEnabled { review(in: context) }
        default: break
        }
    }

    private func take(_ new: SchemaSummary, in context: any ControllerContext) {
        let failed = new.pending.filter { $0.failure != nil }
        let unlogged = failed.filter { !loggedFailures.contains($0) }
        for table in unlogged {
            context.log(.error, "failed to apply a schema change", ["table": table.name, "reason": table.failure ?? ""])
        }
        // A table is queued again for each retry, which should not repeat the message.
        loggedFailures = new.isChanging ? (loggedFailures + unlogged).suffix(Self.loggedLimit) : failed
        waitsSince = BytewiseDictionary(new.gaps.filter { $0.cause == .rebuild }.map { ($0.table, waitsSince[$0.table] ?? context.now) })
        context.emit(.report)
    }

    // MARK: Decisions

    private func review(in context: any ControllerContext) {
        let (summary, view) = (summary ?? SchemaSummary(), context.view)
        let gate = SchemaChangeGate(view: view, isSeeded: summary.isShared, digest: summary.health.digest, peers: context.schemaPeers())
        let reason = gate.refusal
        note(context.settings.mutant == .migrationsSplit ? .lacking : gate.migrationSupport, in: context)
        note(expressions: gate.support(for: .storedExpressions), in: context)
        let isReadyToSeed = !summary.isShared && view.mayAnswer && view.mayRepair
        if isReadyToSeed, !isWorking, context.now >= retryAt ?? context.now,
            !hasAppliedFiles || (reason == nil && failure?.subject != Symptom.schemaFilesSubject)
        {
            work(seeds: hasAppliedFiles, in: context)
        }
        if reason != refusal, context.settings.mutant != .gateOpen { refuse(reason, in: context) }
        noteLag(in: context)
        if summary.isShared { failure = nil }
        // Health reports and removals change the decision too, and arrive without notice.
        guard !summary.isShared || reason != nil || expressionSupport != .complete else { return }
        context.wake(self, at: context.now + Self.unseededInterval + .milliseconds(gate.peers.count))
    }

    private func noteLag(in context: any ControllerContext) {
        let lags = !context.view.mayMigrate && context.settings.mutant != .lagIgnored
        guard lags != isBehind else { return }
        isBehind = lags
        context.write(.urgent) { store, _ in store.isBehindPeers = lags }
    }

    private func note(_ new: MigrationSupport, in context: any ControllerContext) {
        guard new != support else { return }
        support = new
        context.write(.urgent) { store, _ in store.migrations.support = new }
    }

    private func note(expressions new: MigrationSupport, in context: any ControllerContext) {
        guard new != expressionSupport, context.settings.attributes.features.contains(.storedExpressions) else { return }
        expressionSupport = new
        context.write(.urgent) { store, _ in store.migrations.expressionSupport = new }
    }

    private func refuse(_ reason: String?, in context: any ControllerContext) {
        refusal = reason
        context.write(.urgent) { store, _ in store.ddlRefusal = reason }
    }

    /// Seeds the schema from this node's tables, or else applies the schema files. The store does neither if the schema has become shared.
    private func work(seeds: Bool, in context: any ControllerContext) {
        isWorking = true
        let (files, seed) = (context.settings.schema, areFilesSeed ? context.settings.schema : [])
        context.write(.schema) { store, versions throws(StoreError) -> (notes: [String]?, isSeed: Bool) in
            guard !store.isSchemaShared, seeds || !files.isEmpty else { return (nil, false) }
            if !seeds, try store.schemaSeed(in: files) != nil { return (nil, true) }
            let report = try seeds ? store.seedSharedSchema(seed) : store.applySchema(files, allowDestructive: false)
            versions.adoption = report.adoption
            return (report.notes, false)
        } then: { [self] result, context in
            (isWorking, hasAppliedFiles, failure) = (false, true, nil)
            switch result {
            case .success(let (notes, isSeed)):
                if isSeed { (areFilesSeed, seedWaitsSince) = (true, context.now) }
                if seeds, notes != nil { context.log(.notice, "the cluster's schema is now shared, and schema files no longer change it") }
                for note in notes ?? [] { context.log(.warning, note) }
            case .failure(.closed): return
            case .failure(let error):
                context.log(.error, "failed to set up the shared schema", ["reason": "\(error)"])
                let unseeded = Symptom(
                    .other, "this host failed to seed the shared schema and will retry: see the agent's log for the reason")
                failure = seeds ? unseeded : .schemaFiles(error)
            }
            if seeds || failure != nil { retryAt = context.now + Self.retryDelay }
            review(in: context)
            context.announce(.review)
        }
    }

    // MARK: Health

    package func symptoms(in context: any ControllerContext) -> [Symptom] {
        guard let summary else { return [] }
        let failed = summary.pending.compactMap { table in
            table.failure.map { _ in
                Symptom(
                    .unapplied,
                    "a schema change to \(table.name) failed on this host and will be retried: \(table.progress). Fix the cause, or undo "
                        + "the change with `patina schema revert`", about: "schema \(table.id)")
            }
        }
        var symptoms = Symptom.limited(failed, more: "more tables with a failed schema change") + (failure.map { [$0] } ?? [])
        symptoms += Symptom.limited(
            summary.gaps.compactMap { symptom(of: $0, at: context.now) }, more: "more tables that refuse statements")
        if summary.isShared, !isEnabled {
            let text = "the cluster's schema is shared, so this host ignores its schema files, and no host accepts DDL: set db.schema = "
            symptoms.append(Symptom(.unapplied, text + "\"shared\" here and restart the agent", about: "schema mode"))
        }
        if areFilesSeed, !summary.isShared, let refusal, context.now - seedWaitsSince >= Self.retryDelay {
            symptoms.append(
                Symptom(.unapplied, "this host's schema files need the shared schema, and cannot seed it: \(refusal)", about: "seed"))
        }
        symptoms += Symptom.limited(summary.unseen.map(Symptom.init), more: "more tables and columns with unseen writes")
        let merged = summary.divergentRenames.map { id in
            Symptom(
                .other,
                "the schema change \(id) renamed a table or column that another host had also created and had renamed differently, so the "
                    + "two are merged: find it with `patina schema history`, repair its rows, and drop or rename it", about: "merged \(id)")
        }
        symptoms += Symptom.limited(merged, more: "more merged tables and columns")
        if summary.isNearLimit {
            let text =
                "the shared schema has reached \(SchemaSummary.warnedPercent) % of its size limit, beyond which only drops are accepted: "
            symptoms.append(Symptom(.other, text + "drop the tables that you no longer need", about: "schema size"))
        }
        if let first = summary.undeclared.first, !summary.isChanging {
            let more = summary.undeclared.count > 1 ? " and \(summary.undeclared.count - 1) more" : ""
            let text = "this host has \(first)\(more), which the shared schema does not declare, so other hosts cannot apply writes there: "
            symptoms.append(Symptom(.unapplied, text + "see `patina schema status`", about: Symptom.undeclaredSubject))
        }
        return symptoms
    }

    private func symptom(of gap: DefinitionGap, at now: Instant) -> Symptom? {
        switch gap.cause {
        case .outdatedExpression(let object):
            let text =
                "\(object) of table \(gap.table) was created for another type of a column, so inserts and updates of that table are "
                + "refused: drop it, and create it again"
            return Symptom(.unapplied, text, about: "expression \(gap.table)")
        case .rebuild where now - (waitsSince[gap.table] ?? now) >= Self.waitReportTime:
            let text =
                "table \(gap.table) is still being rebuilt, so statements that need its new definition wait and may fail: "
                + "`patina schema status` shows the progress"
            return Symptom(.unapplied, text, about: "rebuild \(gap.table)")
        // A failed change has a symptom of its own.
        case .rebuild, .failedRebuild: return nil
        }
    }
}

extension Symptom {
    /// A host has a table or column that the shared schema lacks, and so has rows that other hosts lack.
    package static let undeclaredSubject = "undeclared"
    /// The start of the subject for writes that a drop or a conversion had not seen.
    package static let unseenSubject = "unseen writes"

    fileprivate init(_ unseen: UnseenWriteSummary) {
        let verb = !unseen.isConversion ? "dropped" : unseen.column == nil ? "used" : "converted"
        let object = unseen.column.map { "column \(unseen.table).\($0)" } ?? "table \(unseen.table)"
        let text =
            "the schema change \(unseen.changeID) \(verb) \(object) without seeing "
            + "\(unseen.count) \(unseen.count == 1 ? "write" : "writes") to it: print them with `patina schema unseen`, repeat those that "
            + "matter, and run `patina schema dismiss \(unseen.changeID)`"
        self.init(.unapplied, text, about: "\(Self.unseenSubject) \(unseen.changeID) \(object)")
    }
}

extension ControllerContext {
    /// The other hosts that are expected to be, or to become again, members.
    func schemaPeers() -> [SchemaChangeGate.Peer] {
        let node = node
        return hostStates().compactMap { host in
            let (member, actor) = (host.member.member, host.member.member.record.actor)
            // A host that has left gracefully may only be restarting, with its old configuration.
            let mayReturn = !host.isReplaced && !member.attributes.isEphemeral
            guard actor != node.configuration.actor, member.state.isPresent || mayReturn else { return nil }
            return SchemaChangeGate.Peer(
                name: member.attributes.host.map { "\($0) at \(member.record.address)" } ?? "\(member.record.address)",
                isPresent: member.state.isPresent, features: member.attributes.features, report: node.health(of: actor)?.health,
                actor: actor)
        }
    }
}
