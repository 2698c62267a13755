/// A persisted member.
public struct MemberRecord: Hashable, Sendable {
    public var actor: ActorID
    public var generation: UInt64
    // Last, because what stands behind a record in a table uses the rest of its last word.
    public var address: Address

    @inlinable
    public init(actor: ActorID, address: Address, generation: UInt64) {
        self.actor = actor
        self.address = address
        self.generation = generation
    }

    @inlinable
    public static func == (left: MemberRecord, right: MemberRecord) -> Bool {
        left.actor == right.actor && left.generation == right.generation && left.address == right.address
    }
}

extension ActorID {
    /// Stands for members that there should be and that were never met, among those that are missing. No node has it.
    public static let unmet = ActorID(high: 0, low: 0)
}
