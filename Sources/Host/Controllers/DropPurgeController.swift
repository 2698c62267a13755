import PatinaProtocol
import PatinaStore

/// Advances `Store.purgeHorizon` while no host can know of a revert that this one has missed, and reports a revert that a purge has beaten.
final class DropPurgeController: Controller {
    /// The interval of checks is the retention, within these bounds. It leaves time to sync after a partition has healed.
    private static let intervals = Duration.seconds(2)...Duration.seconds(60)

    private let register: RegisterController
    private var missing = MissingHosts()
    private var digest: UInt64 = 0
    private var firstExpiry: Int64?
    /// `SchemaHealth.lacksMajority`. Until the first check, peers must assume the worst.
    private(set) var lacksMajority = true
    /// The forgotten hosts, while this node lacks a majority.
    private var awaited: [ActorID] = []
    /// The horizon that the last check found. It takes effect if the next check allows purging too.
    private var proposedHorizon: Int64?
    /// The store has a horizon that did not wait for these absent hosts.
    private var passedOver: Set<ActorID> = []
    /// Nil until the first summary. Those that the host knew at its start are not reported, so a restart clears the problem.
    private var purgedReverts: [String]?
    private var problems: [Symptom] = []

    init(_ register: RegisterController) { self.register = register }

    func handle(_ input: ControllerInput, in context: any ControllerContext) {
        guard context.settings.mutant != .dropsPurgedAlone else { return }
        switch input {
        case .started:
            // The database may be outdated, for example if it was restored from a backup.
            context.write(.urgent) { store, _ in store.purgeHorizon = 0 }
            if context.settings.store.sharedSchema.isEnabled { scheduleCheck(in: context) }
        case .schemaChanged(let summary):
            (digest, firstExpiry) = (summary.health.digest, summary.firstExpiry)
            // A host that is syncing for the first time receives the whole history.
            if let known = purgedReverts, context.view.mayAnswer {
                for id in summary.purgedReverts where !known.contains(id) { report(purgedRevert: id, in: context) }
            }
            purgedReverts = summary.purgedReverts
        case .membersChanged(let changes):
            // The store purges only now and then, and what the returning host sends would be an occasion.
            guard changes.rows.contains(where: { $0.state.isPresent && passedOver.contains($0.record.actor) }) else { return }
            (passedOver, proposedHorizon) = ([], nil)
            context.write(.urgent) { store, _ in store.purgeHorizon = 0 }
        case .notified(.removal(.forgot(let member, .replaced))):
            if context.settings.store.sharedSchema.isEnabled { missing.noteReplaced(member.record.actor) }
        case .timer:
            scheduleCheck(in: context)
            advance(in: context)
        default: break
        }
    }

    /// Hosts that are down are a problem of their own, but forgotten ones appear nowhere else.
    func symptoms(in context: any ControllerContext) -> [Symptom] {
        guard !awaited.isEmpty, let firstExpiry, firstExpiry < context.wall else { return problems }
        let names = awaited.prefix(Symptom.namedLimit).map { actor in
            context.knownHosts.hosts[actor]?.name.map { "\($0) (\(actor))" } ?? "\(actor)"
        }
        let text =
            "an expired table is not purged, because this host sees no majority without \(awaited.count) forgotten hosts, such as "
            + "\(names.joined(separator: ", ")): start them, or run `patina cluster remove ID` for each that is gone for good"
        return problems + [Symptom(.other, text, about: "postponed purge")]
    }

    private func report(purgedRevert id: String, in context: any ControllerContext) {
        let text =
            "the schema change \(id) brought back a dropped table, but the other hosts heard of it too late and have purged the table with "
            + "its rows: see `patina schema history`, take the rows from a backup, then restart the agent to clear this problem"
        context.log(.warning, text)
        if problems.count < Symptom.namedLimit { problems.append(Symptom(.other, text, about: "\(Symptom.lostRevertSubject) \(id)")) }
    }

    private func scheduleCheck(in context: any ControllerContext) {
        let retention = context.settings.store.sharedSchema.dropRetention
        context.wake(self, at: context.now + min(max(retention, Self.intervals.lowerBound), Self.intervals.upperBound))
    }

    /// The horizon lags by one check, so a node that resumes after a long suspension syncs before it purges.
    private func advance(in context: any ControllerContext) {
        let (members, removals) = (context.hostStates().map(\.member.member), context.records(of: .removal).compactMap { HostRemoval($0) })
        let forgotten = missing.update(&register.history.known, members: members, removals: removals, now: context.now)
        let gate = SchemaChangeGate(
            view: context.view, digest: digest,
            peers: context.schemaPeers() + forgotten.map { SchemaChangeGate.Peer(name: "\($0)", isPresent: false) })
        awaited = gate.hasMajority ? [] : forgotten
        if lacksMajority == gate.hasMajority {
            lacksMajority.toggle()
            context.emit(.report)
        }
        let (retention, previous) = (context.settings.store.sharedSchema.dropRetention, proposedHorizon)
        proposedHorizon = gate.retentionsBeforePurge.map { context.wall - Int64($0 - 1) * retention.milliseconds }
        guard let previous, let proposedHorizon else { return }
        missing.giveUp(on: forgotten, missingSince: context.now - retention * 2, in: &register.history.known)
        passedOver = Set(members.filter { !$0.state.isPresent }.map(\.record.actor) + forgotten)
        context.write(.urgent) { store, _ in store.purgeHorizon = min(previous, proposedHorizon) }
    }
}
