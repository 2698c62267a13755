/// The node's own state for handling members that are gone for good. The removals themselves are in `Membership`.
struct RemovalState: Sendable {
    /// The minimum time between two reviews that membership changes cause.
    static let reviewPause = Duration.seconds(1)
    /// The maximum number of barred addresses. Beyond it, each is barred again at its next membership packet.
    static let addressLimit = 1_024
    /// How long a node that has removed itself keeps running, so that a peer gets the record.
    static let selfRemovalTimeout = Duration.seconds(60)
    /// The same once a peer has the record. The confirmations of the other peers arrive in this time.
    static let selfRemovalGrace = Duration.seconds(5)

    var retired: RetiredMembers
    var lost = LostVersions()
    /// The addresses of removed hosts. Broadcast messages do not name their sender, so only its address identifies it.
    private(set) var barred: Set<Address> = []
    /// When this node stops because of a removal that it has recorded itself.
    var stopAt: Instant?
    var hasStopped = false
    private(set) var reviewAt = Instant(nanoseconds: .max)
    private var lastReview = Instant(nanoseconds: .min / 2)

    init(own: MemberAttributes) { retired = RetiredMembers(own: own) }

    @inline(__always)
    func ignores(_ address: Address) -> Bool { hasStopped || !barred.isEmpty && barred.contains(address) }

    /// Does nothing if a present member has the address.
    mutating func bar(_ address: Address, among members: MemberTable) {
        guard !barred.contains(address), !members.contains(where: { $0.address == address }) else { return }
        if barred.count >= Self.addressLimit { barred = [] }
        barred.insert(address)
    }

    mutating func admit(_ address: Address) { if !barred.isEmpty { barred.remove(address) } }

    mutating func requestReview(at instant: Instant?) {
        if let instant { reviewAt = min(reviewAt, max(instant, lastReview + Self.reviewPause)) }
    }

    mutating func beginReview(now: Instant) { (lastReview, reviewAt) = (now, Instant(nanoseconds: .max)) }
}

/// Applies removals, retires members, and writes off the versions that were lost with them (`Sources/Protocol/protocol-rules.md`).
///
/// A review needs no timer of its own, because a running node handles a probe timer every second.
extension Node {
    /// The removal that applies to a member which is not present; nil if there is none.
    package func removal(ofAbsent record: MemberRecord) -> HostRemoval? {
        membership.removals.removal(ofAbsent: record.actor, generation: record.generation)
    }

    /// The versions that were lost with their writers, as far as no member has offered them since.
    package var lostVersions: VersionSets { sync.absent.writtenOff }

    /// Whether writes of a member may be missing here. If its last process is unknown, no gap is known to be skipped numbers.
    package func mayLackWrites(of member: Member) -> Bool {
        let actor = member.record.actor
        let floor = (membership.life(of: actor) ?? member.attributes.life)?.floor ?? 0
        return !writtenGaps(of: actor, above: floor).isEmpty || ledger[actor]?.unfinished.isEmpty == false
    }

    // MARK: Inputs

    mutating func apply(clusterRecords records: [ClusterRecord], now: Instant, into effects: inout Effects) {
        let removals = HostRemovals(records)
        guard !removals.isEmpty || !membership.removals.isEmpty else { return }
        (membership.removals, membership.lastSender) = (removals, nil)
        if let removal = membership.removals.barring(configuration.actor, advertising: configuration.attributes.bytes[...]) {
            learn(ownRemoval: removal, into: &effects)
            if removal.author != configuration.actor {
                stop(now: now)
            } else if removalState.stopAt == nil {
                removalState.stopAt = now + RemovalState.selfRemovalTimeout
            }
        }
        review(now: now, into: &effects)
    }

    /// Called after membership has handled a packet from `source`. A removed host gets a notice, and nothing else.
    @inline(never)
    mutating func noteSender(at source: Address, now: Instant, into effects: inout Effects) {
        guard let sender = membership.lastSender.take() else { return }
        guard let removal = membership.removals.barring(sender) else {
            removalState.admit(source)
            return removalState.retired.heard(from: sender, now: now)
        }
        removalState.bar(source, among: membership.members)
        if membership.members.place(of: sender) != nil { removalState.requestReview(at: now) }
        let bytes = RemovalNotice(sender: configuration.actor, removal: removal).bytes(cluster: configuration.cluster)
        effects.append(.sendDatagram(to: source, bytes: bytes))
        effects.append(.measure(.sent(.membership, bytes: bytes.count)))
    }

    /// - Parameter reader: positioned after the envelope.
    mutating func receiveRemovalNotice(_ reader: ByteReader, from source: Address, now: Instant, into effects: inout Effects) {
        effects.append(.measure(.received(.membership, bytes: Envelope.overhead + reader.remaining)))
        do throws(MalformedInput) {
            let notice = try RemovalNotice(from: reader)
            let keys = configuration.attributes.keyIDs
            // The notice may be meant for an earlier holder of this address. A host that this node has removed has no say.
            guard notice.removal.isPermanent,
                notice.removal.actor == configuration.actor || notice.removal.keys.contains(where: keys.contains),
                membership.removals.barring(notice.sender) == nil
            else { return }
            learn(ownRemoval: notice.removal, into: &effects)
            guard let due = removalState.stopAt else { return stop(now: now) }
            removalState.stopAt = min(due, now + RemovalState.selfRemovalGrace)
            removalState.requestReview(at: removalState.stopAt)
        } catch {
            effects.append(.notify(.malformed(from: source, reason: "a removal notice: \(error)")))
        }
    }

    /// Records what a member had when it departed, in case no other member has it.
    mutating func strandVersions(of actor: ActorID) {
        for (writer, versions) in sync.backlog.missing(from: ledger, isPresent: { $0 == actor }) {
            removalState.lost.strand(versions, of: writer)
        }
        guard let floor = membership.life(of: actor)?.floor else { return }
        if case let gaps = writtenGaps(of: actor, above: floor), !gaps.isEmpty { removalState.lost.strand(gaps, of: actor) }
    }

    /// The gaps in a member's versions that stand for writes, and not for skipped numbers.
    private func writtenGaps(of actor: ActorID, above floor: UInt64) -> IntervalSet {
        guard ledger.mayHaveGaps, var gaps = ledger[actor]?.gaps else { return IntervalSet() }
        // Above its floor, a process skips numbers only after a failed commit, which looks like a lost version, and in a leap.
        gaps.remove(0...floor)
        // A gap below a leap may be numbers that a clone skipped when it started, so it does not prove a loss.
        if let leap = gaps.ranges.last(where: LostVersions.isLeap) { gaps.remove(0...leap.upperBound) }
        return gaps
    }

    // MARK: This node's removal

    private mutating func learn(ownRemoval removal: HostRemoval, into effects: inout Effects) {
        guard ownRemoval == nil else { return }
        ownRemoval = removal
        effects.append(notification: .removal(.removedFromCluster(removal)))
    }

    /// Ends all contact with the cluster. The persisted members stay, so that the next process is told of the removal again.
    private mutating func stop(now: Instant) {
        guard !removalState.hasStopped else { return }
        (removalState.hasStopped, removalState.stopAt) = (true, nil)
        membership.withdraw(now: now, into: &membershipOutputs)
        sync.exclude(membership.removals, isEveryone: true, now: now, into: &syncOutputs)
    }

    // MARK: Reviews

    @inline(never)
    mutating func review(now: Instant, into effects: inout Effects) {
        removalState.beginReview(now: now)
        if let due = removalState.stopAt, due <= now { stop(now: now) }
        guard !removalState.hasStopped else { return }
        removalState.requestReview(at: removalState.stopAt)
        enforceRemovals(now: now, into: &effects)
        let (retired, next) = removalState.retired.review(membership, health: healthGossip, now: now)
        var forgotten: [ActorID] = []
        for notification in retired {
            if case .forgot(let member, _) = notification { forgotten.append(member.record.actor) }
            effects.append(notification: .removal(notification))
        }
        if !forgotten.isEmpty, membership.pendingChanges.isWanted { effects.append(.showMembers(MemberChanges(forgotten: forgotten))) }
        removalState.requestReview(at: next)
        writeOffLostVersions(now: now, into: &effects)
    }

    private mutating func enforceRemovals(now: Instant, into effects: inout Effects) {
        guard !membership.removals.isEmpty else {
            sync.removals = membership.removals
            return
        }
        var gone: [MemberRecord] = []
        for member in membership.all where member.record.actor != configuration.actor {
            let record = member.record
            let barring = membership.removals.barring(record.actor, advertising: member.attributes.bytes[...])
            guard let removal = member.state.isPresent ? barring : removal(ofAbsent: record) else { continue }
            gone.append(record)
            if member.state.isPresent { strandVersions(of: record.actor) }
            effects.append(notification: .removal(.forgot(member, .removed(removal))))
        }
        gone += membership.unheard.filter { removal(ofAbsent: $0) != nil }
        for record in gone {
            sync.backlog.remove(record.actor)
            confirmations.removed(record.actor, into: &effects)
        }
        membership.forget(gone.map(\.actor), now: now, into: &membershipOutputs)
        for record in gone where membership.removals.barring(record.actor) != nil {
            removalState.bar(record.address, among: membership.members)
        }
        sync.exclude(membership.removals, isEveryone: false, now: now, into: &syncOutputs)
        if !gone.isEmpty { scheduleSavingMembers(now: now, into: &effects) }
        // This process was forgotten and is alive. It needs a new generation, or its death would go unnoticed.
        let generation = membership.identity.record.generation
        if membership.removals.forgetting(configuration.actor, generation: generation)?.scope == .forgotten(throughGeneration: generation) {
            membership.advertise(membership.identity.attributes, now: now, into: &membershipOutputs)
            saveRaisedGeneration(now: now, into: &effects)
        }
    }

    private mutating func writeOffLostVersions(now: Instant, into effects: inout Effects) {
        let writers = removalState.lost.writers(sync.absent, ledger)
        guard !writers.isEmpty else { return }
        let members = membership.members
        var offered = VersionSets()
        for (actor, versions) in sync.backlog.missing(from: ledger, isPresent: { members.member($0) != nil }) {
            offered.insert(versions, of: actor)
        }
        let believed = sync.absent.believing(writers.compactMap { membership.member($0) })
        // What the store has refused or failed to write is missing because of this node.
        let isStoring = sync.refusals.isEmpty && !sync.absent.isStoreFailing
        let unreached = members.count > 1 ? [] : self.members.filter { $0.state == .down }.map(\.record) + membership.unheard
        for actor in writers {
            guard members.member(actor) == nil else {
                let isOwn = actor == configuration.actor
                let life = isOwn ? configuration.attributes.life : membership.life(of: actor)
                let found = removalState.lost.review(
                    present: actor, floor: life?.floor ?? 0, isOwn: isOwn, offered: offered[actor] ?? IntervalSet(),
                    canJudge: isStoring && sync.caughtUp.isComplete && unreached.isEmpty, &sync.absent, ledger, now: now)
                if !found.isEmpty { effects.append(notification: .removal(.versionsLost(actor, found))) }
                continue
            }
            let (entry, isRemoved) = (ledger[actor] ?? LedgerEntry(), membership.removals.names(actor))
            // A node without peers can judge only if the writer is the one member that it cannot reach.
            let knowsPeers = sync.caughtUp.isComplete || members.count == 1 && (isRemoved || !unreached.isEmpty)
            let found = removalState.lost.review(
                actor, missing: believed.missing(entry, of: actor), offered: offered[actor] ?? IntervalSet(),
                canJudge: isStoring && knowsPeers && unreached.allSatisfy { $0.actor == actor }, &sync.absent, ledger, now: now)
            if !found.isEmpty { effects.append(notification: .removal(.versionsLost(actor, found))) }
            let pieces = entry.unfinished
            if isRemoved, !pieces.isEmpty, pieces.subtracting(sync.absent.writtenOff[actor] ?? IntervalSet()).isEmpty {
                applyQueue.offerTogether([], [.discardingPieces(of: actor)])
            }
        }
        removalState.requestReview(at: removalState.lost.deadline)
    }
}
