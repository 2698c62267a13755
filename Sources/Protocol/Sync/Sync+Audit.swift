/// Connects `Audit` to sync sessions. An audit runs on a session that has fetched everything the server had, so that both sides should have
/// the same rows.
extension Sync {
    /// Called when a session has nothing more to fetch. Closes it, unless the audit has rows to compare.
    mutating func conclude(at index: Int, now: Instant, context: NodeContext, into outputs: inout [Output]) {
        guard audit.session == nil, audit.isWanted(now: now) else {
            return finish(at: index, restFor: .zero, now: now, into: &outputs)
        }
        audit.begin(own[index].id)
        own[index].state = .auditing
        perform(.advance, at: index, now: now, context: context, into: &outputs)
    }

    /// Lets the members whose votes are missing take turns with the differing peers that have voted. A peer differs for as long as this
    /// node refuses one of its versions, and would otherwise get every session.
    mutating func voter(insteadOf peer: ActorID, among members: MemberTable) -> MemberRecord? {
        guard !audit.needsVote(of: peer), let voter = audit.nextVoter(among: members, isAvailable) else { return nil }
        round.hasYieldedToVoter.toggle()
        return round.hasYieldedToVoter ? voter : nil
    }

    /// The local store has answered an audit task.
    mutating func audited(_ result: AuditResult?, serial: UInt64, now: Instant, context: NodeContext, into outputs: inout [Output]) {
        guard let action = audit.storeAnswered(result, serial: serial, now: now), let id = audit.session,
            let index = own.firstIndex(where: { $0.id == id })
        else { return }
        own[index].liveness.heardAt = now
        perform(action, at: index, now: now, context: context, into: &outputs)
    }

    /// The server has finished its response to an audit question.
    mutating func auditAnswerEnded(at index: Int, now: Instant, context: NodeContext, into outputs: inout [Output]) {
        let action = audit.peerFinished(own[index].server.actor)
        perform(action, at: index, now: now, context: context, into: &outputs)
    }

    private mutating func perform(_ action: Audit.Action, at index: Int, now: Instant, context: NodeContext, into outputs: inout [Output]) {
        switch action {
        case .advance:
            let isOverdue = now - own[index].openedAt >= configuration.sessionLimit
            let actions = audit.advance(own: actor, server: own[index].server.actor, isOverdue: isOverdue, context: context)
            for next in actions { perform(next, at: index, now: now, context: context, into: &outputs) }
        case .askStore(let task, let serial): outputs.append(.audit(task, serial: serial))
        case .askPeer(let question):
            var writer = ByteWriter()
            SyncFrame.examine(question).write(to: &writer)
            write(writer, to: own[index].id, into: &outputs)
        case .finish:
            finish(at: index, restFor: .zero, now: now, into: &outputs)
            if audit.needsAnotherSession { plan(at: now + configuration.minimumInterval, into: &outputs) }
        }
    }
}
