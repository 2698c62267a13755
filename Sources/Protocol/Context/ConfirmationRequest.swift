/// Asks the node to wait until other members have stored one of its versions. The result is `Notice.confirmed`.
public struct ConfirmationRequest: Hashable, Sendable {
    /// How many members must confirm.
    public enum Wanted: Hashable, Sendable {
        case atLeast(Int)
        /// Every member that is alive or suspect at the time of the request and does not depart.
        case all
    }

    /// Chosen by the engine, and repeated in the result.
    public var number: UInt64
    /// 0 stands for every version that the node has applied, which is what a transaction without a version may have seen.
    public var version: UInt64
    public var wanted: Wanted
    /// Only members of this node's own region count.
    public var isRegional: Bool
    /// The timeout. After it, the result lists the members that have confirmed so far.
    public var patience: Duration

    public init(number: UInt64, version: UInt64, wanted: Wanted, isRegional: Bool = false, patience: Duration) {
        self.number = number
        self.version = version
        self.wanted = wanted
        self.isRegional = isRegional
        self.patience = patience
    }
}

/// The result of a `ConfirmationRequest`: which members have stored a version.
public struct ConfirmedVersion: Hashable, Sendable {
    public var version: UInt64
    /// The members that confirmed, in the order in which they did.
    public var holders: [ActorID]
    /// The members whose confirmation was needed but did not arrive. They are late, departed, or run a release without confirmations.
    public var missing: [ActorID]

    public init(version: UInt64, holders: [ActorID], missing: [ActorID]) {
        self.version = version
        self.holders = holders
        self.missing = missing
    }
}
