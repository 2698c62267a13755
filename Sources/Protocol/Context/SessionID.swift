/// Identifies a sync session, which is a bidirectional stream. The node numbers the sessions that it opens from zero, with `initiator ==
/// .node`. The engine numbers those that peers open, with `initiator == .peer`.
public struct SessionID: Hashable, Sendable, Comparable {
    public enum Initiator: UInt8, Hashable, Sendable { case node, peer }
    public let initiator: Initiator
    public let number: UInt64

    public init(_ initiator: Initiator, _ number: UInt64) {
        self.initiator = initiator
        self.number = number
    }

    public static func < (left: SessionID, right: SessionID) -> Bool {
        (left.initiator.rawValue, left.number) < (right.initiator.rawValue, right.number)
    }
}
