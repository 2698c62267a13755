/// Chooses which silent members to ask for a confirmation indirectly, and through which other members.
struct IndirectQuestions: Sendable {
    struct IndirectQuestion: Hashable, Sendable {
        var asked: ActorID
        /// The member that forwards the question.
        var forwarder: Address
    }

    /// The maximum number of members that are asked indirectly for one version at a time.
    static let askedLimit = 32
    /// The number of forwarders per member. One may not reach the member either, or may run a release that does not forward questions.
    static let forwarders = 2
    /// The maximum size of `muted`.
    static let mutedLimit = 64

    /// The members whose last answer arrived indirectly. The next time they are asked indirectly from the start.
    private var muted: [ActorID] = []
    /// The round-robin position among the forwarders.
    private var turn = 0

    /// Records an answer from a member.
    mutating func heard(_ actor: ActorID, isDirect: Bool) {
        guard isDirect == muted.contains(actor) else { return }
        if isDirect { return muted.removeAll { $0 == actor } }
        if muted.count >= Self.mutedLimit { muted.removeFirst() }
        muted.append(actor)
    }

    /// The indirect questions for the members that have not answered.
    ///
    /// - Parameters:
    ///   - peers: all members that were asked.
    ///   - isRepeated: they have had time to answer.
    mutating func next(for peers: ArraySlice<Confirmations.Peer>, isRepeated: Bool) -> [IndirectQuestion] {
        guard isRepeated || !muted.isEmpty else { return [] }
        let asked = peers.filter { $0.state == .silent && (isRepeated || muted.contains($0.member.actor)) }.prefix(Self.askedLimit)
        guard !asked.isEmpty else { return [] }
        // Prefer members that have answered, because they are known to be reachable.
        var able = peers.filter { $0.state == .confirmed }
        if able.isEmpty { able = peers.filter { $0.state == .silent && !muted.contains($0.member.actor) } }
        var indirectQuestions: [IndirectQuestion] = []
        for peer in asked {
            let others = able.filter { $0.member.actor != peer.member.actor }
            for _ in 0..<min(Self.forwarders, others.count) {
                turn += 1
                indirectQuestions.append(IndirectQuestion(asked: peer.member.actor, forwarder: others[turn % others.count].member.address))
            }
        }
        return indirectQuestions
    }
}
