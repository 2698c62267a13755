/// The members: what others may read of them, and how they are persisted.
extension Node {
    /// Every member that is remembered, this node included, in ascending order of actor.
    public var members: [Member] { membership.all }

    /// Alive and suspected members, this node included.
    public var aliveMembers: [MemberRecord] { membership.alive }

    /// From now on there is no `Effect.showMembers`: nobody asks what the node knows of its members.
    package mutating func hideMembers() { membership.unseen = UnseenMembers(isWanted: false) }

    mutating func membersChanged(_ notice: Notice, now: Instant, into effects: inout Effects) {
        switch notice {
        case .memberUp(let record):
            sync.memberUp(record.actor, among: membership.members.count, now: now, into: &syncOutputs)
            if ledger.mayHaveGaps { sync.backlog.expect(record.actor, now: now) }
            sync.absent.memberSpoke(record.actor, membership.life(of: record.actor))
            confirmations.joined(record, into: &effects)
            // Without the first one a crash would leave nobody to go back to.
            if !memberList.isSaving, memberList.hasNobody(but: configuration.actor) { saveMembers(into: &effects) }
        case .memberDown(let record), .memberLeft(let record):
            confirmations.departed(record.actor, into: &effects)
        case .memberSuspected, .refuted, .left, .versionApplied, .malformed, .chunkRefused, .storeFailed, .confirmed:
            return
        }
        // A wave of changes is one write.
        guard !memberList.isScheduled else { return }
        memberList.isScheduled = true
        effects.append(.schedule(.node(.saveMembers), at: now + configuration.memberSaveDelay))
    }

    mutating func passed(_ timer: Timer, now: Instant, into effects: inout Effects) {
        switch timer {
        case .saveMembers: memberList.isScheduled = false
        case .confirmation: return
        case .maintenance:
            sync.absent.look(at: ledger)
            effects.append(.schedule(.node(.maintenance), at: now + configuration.maintenanceInterval))
        }
        saveMembers(into: &effects)
    }

    mutating func saveMembers(into effects: inout Effects) {
        let sample = MemberList.sample(
            of: membership.members, absent: membership.absent, by: configuration.actor, limit: configuration.limits.savedMembers)
        guard let list = memberList.next(sample) else { return }
        effects.append(.store(.saveMembers(list), operations.give(.saveMembers(list))))
    }
}
