/// The question which versions a member has applied, and its answer (`Sources/Protocol/wire-format.md`, "Broadcast").
///
/// A transaction without a version may have seen anything that its node had. Its `?wait` therefore compares the peers' answers with the
/// node's ledger, and its `?after` may compare the node's answer with the reader's ledger. The member that answers keeps no state.
extension Node {
    /// - Parameter number: repeated in the answer. `Confirmations` uses 0.
    mutating func askForPosition(of actor: ActorID, number: UInt64, into effects: inout Effects) {
        guard let member = member(actor), member.state.isPresent, member.tellsPosition else { return }
        var writer = Envelope(cluster: configuration.cluster, kind: .broadcast).writer(capacity: 48)
        writer.write(positionQuestion: number, from: configuration.actor)
        effects.send(writer.bytes, to: member.record.address, as: .broadcast)
    }

    @inline(never)
    mutating func tellPosition(to actor: ActorID, number: UInt64, into effects: inout Effects) {
        guard let member = membership.members.member(actor), actor != configuration.actor else { return }
        let versions = ledger.completeVersions
        // A part of the versions would be a wrong answer for a reader.
        guard versions.values.reduce(0, { $0 + $1.ranges.count }) <= PositionAnswer.rangeLimit else {
            return effects.measure(.dropped(.confirmations))
        }
        var writer = Envelope(cluster: configuration.cluster, kind: .broadcast).writer()
        writer.write(PositionAnswer(member: configuration.actor, number: number, versions: versions, isLeaving: sync.isLeaving))
        effects.send(writer.bytes, to: member.address, as: .broadcast)
    }

    @inline(never)
    mutating func heard(_ answer: PositionAnswer, now: Instant, into effects: inout Effects) {
        confirmations.holds(answer.member, answer.versions, into: &effects)
        if let peer = member(answer.member), !peer.attributes.isEphemeral { handover.heard(answer, from: peer.record, now: now) }
        guard answer.number > 0, answer.number != handover.questionNumber else { return }
        effects.append(notification: .position(of: answer.member, number: answer.number, answer.versions))
    }

    /// Injects the simulator's mutant `positions-empty`.
    package mutating func ignorePositions() { confirmations.ignoresPositions = true }
}
