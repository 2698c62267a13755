/// A member as this node sees it.
public struct Member: Hashable, Sendable {
    public var record: MemberRecord
    /// Raised by the member itself, and by nobody else, to say that news about it is wrong.
    public var incarnation: UInt64
    public var state: State
    /// Smoothed round-trip time of probes; nil before the first answer.
    public var roundTrip: Duration?
    /// What the present run of the member says about itself. Empty until that is known here, and for builds that say nothing.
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

    /// A member that says nothing about itself.
    public init(record: MemberRecord, incarnation: UInt64, state: State, roundTrip: Duration? = nil) {
        self.init(record: record, incarnation: incarnation, state: state, roundTrip: roundTrip, attributes: MemberAttributes())
    }

    /// In the order of precedence: of two claims about the same generation and incarnation the later case wins.
    public enum State: UInt8, Hashable, Sendable, CaseIterable, Comparable {
        case alive
        /// A probe of it failed; it has some seconds to object.
        case suspect
        /// It did not object. It can still come back, by objecting later.
        case down
        /// It said goodbye.
        case left

        @inlinable
        public static func < (left: State, right: State) -> Bool { left.rawValue < right.rawValue }

        /// True while the member takes part: it is sent broadcasts and synced with.
        @inlinable
        public var isPresent: Bool {
            switch self {
            case .alive, .suspect: true
            case .down, .left: false
            }
        }
    }
}
