/// The identity and address of one run of a member. The generation rises with every restart, so a new run overrides what the cluster
/// believed about the previous one.
public struct MemberRecord: Hashable, Sendable {
    public var actor: ActorID
    public var generation: UInt64
    // Declared last, so that the next field of a containing struct can use the padding after the port.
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
    /// A placeholder, in a list of missing members, for expected members that this node has never seen. No node has this ID.
    public static let unmet = ActorID(high: 0, low: 0)
}
