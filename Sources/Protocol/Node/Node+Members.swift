/// Exposes the member list, reacts to membership changes, and persists the members.
extension Node {
    /// All tracked members, including this node, in ascending order of actor.
    public var members: [Member] { membership.all }

    /// Alive and suspected members, this node included.
    public var aliveMembers: [MemberRecord] { membership.alive }

    /// Turns off `Effect.showMembers`, for engines in which nothing queries the members table.
    package mutating func hideMembers() { membership.pendingChanges = PendingMemberChanges(isWanted: false) }

    mutating func membersChanged(_ notice: Notice, now: Instant, into effects: inout Effects) {
        switch notice {
        case .memberUp(let record):
            sync.memberUp(record.actor, among: membership.members.count, now: now, into: &syncOutputs)
            if ledger.mayHaveGaps { sync.backlog.expect(record.actor, now: now) }
            sync.absent.memberStarted(record.actor, membership.life(of: record.actor))
            confirmations.joined(record, into: &effects)
            // Persist the first peer immediately, or a crash would leave no member to rejoin through.
            if !persistedMembers.isSaving, persistedMembers.hasNoMember(but: configuration.actor) { saveMembers(now: now, into: &effects) }
        case .memberDown(let record), .memberLeft(let record):
            confirmations.departed(record.actor, into: &effects)
        case .memberSuspected, .refuted, .left, .versionApplied, .malformed, .chunkRefused, .storeFailed, .confirmed:
            return
        }
        // A burst of changes causes one write.
        guard !persistedMembers.isScheduled else { return }
        persistedMembers.isScheduled = true
        effects.append(.schedule(.node(.saveMembers), at: now + configuration.memberSaveDelay))
    }

    mutating func passed(_ timer: Timer, now: Instant, into effects: inout Effects) {
        switch timer {
        case .saveMembers: persistedMembers.isScheduled = false
        case .confirmation: return
        case .maintenance:
            sync.absent.look(at: ledger)
            effects.append(.schedule(.node(.maintenance), at: now + configuration.maintenanceInterval))
        }
        saveMembers(now: now, into: &effects)
    }

    /// Persists a generation that this process has taken on its own, so that the next process starts above it. The store learns of it from
    /// this node's entry in the member list.
    mutating func saveRaisedGeneration(now: Instant, into effects: inout Effects) {
        guard membership.identity.record.generation > persistedMembers.generation, !persistedMembers.isSaving else { return }
        saveMembers(now: now, into: &effects)
    }

    private mutating func saveMembers(now: Instant, into effects: inout Effects) {
        let limit = configuration.limits.savedMembers
        let absent = membership.absent(forListOf: limit, now: now)
        let sample = PersistedMembers.sample(of: membership.members, absent: absent, by: configuration.actor, limit: limit)
        guard let list = persistedMembers.next(sample) else { return }
        effects.append(.store(.saveMembers(list), operations.give(.saveMembers(list))))
    }
}
