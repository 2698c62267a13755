import PatinaProtocol

/// The changes of health that members have announced, and that this node has not applied. It is a pure state machine.
struct AwaitedChanges {
    private struct Change {
        var generation: UInt64
        var version: UInt64
        var since: Instant
    }

    /// The oldest one of each member, so that a member which keeps changing is reported too.
    private var changes: [ActorID: Change] = [:]

    var isEmpty: Bool { changes.isEmpty }
    var members: [ActorID] { changes.keys.sorted() }

    /// - Parameter evidence: nil unless the member is present. A new process may have lost what the old one announced.
    mutating func review(_ member: MemberRecord, _ evidence: CheckEvidence?, now: Instant, isApplied: (UInt64) -> Bool) {
        guard let evidence, evidence.isChange else { return forget(member.actor) }
        if let old = changes[member.actor], old.generation == member.generation, !isApplied(old.version) { return }
        changes[member.actor] =
            isApplied(evidence.version) ? nil : Change(generation: member.generation, version: evidence.version, since: now)
    }

    mutating func forget(_ actor: ActorID) { changes[actor] = nil }

    func overdue(at now: Instant) -> [(actor: ActorID, since: Instant)] {
        members.compactMap { actor in changes[actor].map { (actor, $0.since) } }.filter { now - $0.since >= StandingTracker.patience }
    }
}
