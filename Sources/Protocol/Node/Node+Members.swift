/// Exposes the member list, reacts to membership changes, and persists the members.
extension Node {
    /// All members, including this node, in ascending order of actor. Departed members that have been replaced or were ephemeral are left
    /// out.
    public var members: [Member] {
        removalState.retired.isEmpty ? membership.all : membership.all.filter { !removalState.retired.contains($0.record.actor) }
    }

    /// Alive and suspected members, this node included.
    public var aliveMembers: [MemberRecord] { membership.alive }

    /// Turns off `Effect.showMembers`, for engines in which nothing queries the members table.
    package mutating func hideMembers() { membership.pendingChanges = PendingMemberChanges(isWanted: false) }

    mutating func membersChanged(_ notice: Notice, now: Instant, into effects: inout Effects) {
        switch notice {
        case .memberUp(let record):
            if record.generation > 1 { membership.boundary.restarted(at: record.address, now: now) }
            sync.memberUp(record.actor, among: membership.members.count, now: now, into: &syncOutputs)
            if ledger.mayHaveGaps { sync.backlog.expect(record.actor, now: now) }
            sync.absent.memberStarted(record.actor, membership.life(of: record.actor))
            confirmations.joined(record, into: &effects)
            removalState.retired.arrived(record.actor, now: now)
            removalState.admit(record.address)
            // Persist the first peer immediately, or a crash would leave no member to rejoin through.
            if !persistedMembers.isSaving, persistedMembers.hasNoMember(but: configuration.actor) { saveMembers(now: now, into: &effects) }
        case .memberDown(let record), .memberLeft(let record):
            confirmations.departed(record.actor, into: &effects)
            strandVersions(of: record.actor)
        case .memberSuspected, .refuted, .left, .versionApplied, .malformed, .chunkRefused, .storeFailed, .confirmed:
            return
        }
        scheduleSavingMembers(now: now, into: &effects)
    }

    /// Updates the members table, except for the rows of retired members.
    @inline(never)
    mutating func show(_ changes: MemberChanges, into effects: inout Effects) {
        var changes = changes
        if !removalState.retired.isEmpty { changes.rows.removeAll { removalState.retired.contains($0.record.actor) } }
        effects.append(.showMembers(changes))
    }

    /// A burst of changes causes one write.
    mutating func scheduleSavingMembers(now: Instant, into effects: inout Effects) {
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
            removalState.requestReview(at: now)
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
        guard !removalState.hasStopped else { return }
        let limit = configuration.limits.savedMembers
        let absent = membership.absent(forListOf: limit, now: now)
        let sample = PersistedMembers.sample(of: membership.members, absent: absent, by: configuration.actor, limit: limit)
        guard let list = persistedMembers.next(sample) else { return }
        effects.append(.store(.saveMembers(list), operations.give(.saveMembers(list))))
    }
}
