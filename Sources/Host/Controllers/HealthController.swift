import PatinaProtocol
import PatinaStore

/// Finds the node's own health problems, and keeps the history that they need: failed writes, replication lag, clock skew and clones.
package final class HealthController: Controller {
    package private(set) var lagMeter = ReplicationLagMeter()
    private var skew: ClockSkewDetector
    private var writes = WriteFailures()
    private var hadClone = false

    init(_ settings: HealthSettings) { skew = ClockSkewDetector(settings) }

    package func handle(_ input: ControllerInput, in context: any ControllerContext) {
        switch input {
        case .writeFailed(let reason):
            if writes.failed(reason, now: context.now) { context.wake(self, at: context.now + WriteFailures.pause) }
        case .timer: probeWrites(in: context)
        case .notified(.resolveClone): hadClone = true
        case .nodeReplaced: lagMeter = ReplicationLagMeter()
        default: break
        }
    }

    // These three follow every write, so they are not announced to all controllers.

    func writeSucceeded() { writes.succeeded() }

    func storeDropped() { lagMeter.storeDropped() }

    /// - Parameter wall: nanoseconds since 1970.
    func merges(_ chunks: [Chunk], wall: Int64, now: Instant) { skew.update(with: chunks, wall: wall, now: now) }

    /// The driver calls this periodically. The interval is the resolution of the lag.
    package func measureLag(_ lack: MissingVersionSummary, now: Instant) { lagMeter.update(with: lack, now: now) }

    /// On an idle host, nothing else would show that the database has recovered.
    private func probeWrites(in context: any ControllerContext) {
        guard writes.problem != nil else { return }
        guard writes.needsProbe(now: context.now) else { return context.wake(self, at: context.now + WriteFailures.pause) }
        context.write(.ordinary) { [versions = context.node.absentVersions] store, _ throws(StoreError) in
            try store.keep(versions)
        } then: { [self] result, context in
            if case .success = result, writes.needsProbe(now: context.now) { return writes.succeeded() }
            context.wake(self, at: context.now + WriteFailures.pause)
        }
    }

    func symptoms(of node: Node, _ observation: NodeObservation, now: Instant) -> [Symptom] {
        let twin = "another process had this node's actor ID: the machine or its database was cloned; see the log for details"
        let (backlog, members) = (observation.backlog, node.members)
        let named: [(kind: HealthProblem.Kind, subject: String, text: String?)] = [
            (.cutOff, "alone", observation.isolationProblem), (.other, "twin", hadClone ? twin : nil),
            (writes.isLockedOut ? .other : .disk, "writes", writes.problem), (.unapplied, "schema", observation.deferredVersionsProblem),
            (.unapplied, "held", observation.refusal), (.differingRows, "open", node.auditStatus.openText),
        ]
        var symptoms = named.compactMap { each in each.text.map { Symptom(each.kind, $0, about: each.subject) } }
        let isWaitingNamed = !backlog.pauses.isEmpty || backlog.waitingVersions > 0
        symptoms += Symptom.refusals(node.refusedWrites, among: members, isWaitingNamed: isWaitingNamed, now: now)
        if let withheld = Symptom.withholding(node.withheldWrites(at: now), now: now) { symptoms.append(withheld) }
        if let apart = skew.symptom(among: members, now: now) { symptoms.append(apart) }
        return symptoms
    }
}
