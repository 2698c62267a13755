/// A read-only view of the node's shared state while one event is handled.
///
/// It is passed to every call instead of being stored, so no state machine has a copy that can go stale.
struct NodeContext {
    /// As a collection: alive and suspected members, this node included, ascending by actor.
    var members: MemberTable
    var ledger: VersionLedger
    var applyQueue: ApplyQueue
    /// Indexed by the attributes index of an entry of `members`.
    var traits = [MemberTraits()]

    /// Another member's traits; empty while its attributes are unknown.
    func traits(at place: MemberTable.Place) -> MemberTraits { traits[Int(members[place].attributes)] }

    /// Another member's features; empty while they are unknown.
    func features(of actor: ActorID) -> MemberFeatures { members.place(of: actor).map { traits(at: $0).features } ?? [] }

    /// True if the chunk is stored or in the apply queue.
    func isKnown(_ id: ChunkID) -> Bool { ledger.contains(id) || applyQueue.contains(id) }

    /// The member of that actor, if it is alive or suspected.
    func member(_ actor: ActorID) -> MemberRecord? { members.member(actor) }
}
