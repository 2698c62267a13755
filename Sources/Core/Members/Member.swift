/// This node's view of one cluster member: its identity and its SWIM state.
public struct Member: Hashable, Sendable {
    public var record: MemberRecord
    /// SWIM's incarnation number. Only the member itself raises it, to refute a claim about it.
    public var incarnation: UInt64
    public var state: State
    /// The smoothed round-trip time of probes; nil before the first acknowledgement.
    public var roundTrip: Duration?
    /// What the member's current process advertises. Empty until the attributes arrive, and for releases that have none.
    public var attributes: MemberAttributes

    public init(
        record: MemberRecord, incarnation: UInt64, state: State, roundTrip: Duration? = nil, attributes: MemberAttributes = .init()
    ) {
        self.record = record
        self.incarnation = incarnation
        self.state = state
        self.roundTrip = roundTrip
        self.attributes = attributes
    }

    /// Creates a member without attributes.
    public init(record: MemberRecord, incarnation: UInt64, state: State, roundTrip: Duration? = nil) {
        self.init(record: record, incarnation: incarnation, state: state, roundTrip: roundTrip, attributes: MemberAttributes())
    }

    /// In order of precedence: of two claims with the same generation and incarnation, the later case wins.
    public enum State: UInt8, Hashable, Sendable, CaseIterable, Comparable {
        case alive
        /// A probe of the member failed. It has a few seconds to refute the suspicion.
        case suspect
        /// The member did not refute in time. It can still return by refuting later.
        case down
        /// The member left gracefully.
        case left

        @inlinable
        public static func < (left: State, right: State) -> Bool { left.rawValue < right.rawValue }

        /// True for alive and suspect members, which are called *present*. They take part in broadcast and sync.
        @inlinable
        public var isPresent: Bool {
            switch self {
            case .alive, .suspect: true
            case .down, .left: false
            }
        }
    }
}
