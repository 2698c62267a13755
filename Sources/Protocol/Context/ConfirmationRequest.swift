/// Asks which other members have a version of this node on their disks. `Notice.confirmed` answers.
public struct ConfirmationRequest: Hashable, Sendable {
    /// How many have to have it before the answer comes.
    public enum Wanted: Hashable, Sendable {
        case atLeast(Int)
        /// Every member that is alive or suspected when it is asked, and stays so.
        case all
    }

    /// Chosen by the engine, and repeated in the answer.
    public var number: UInt64
    public var version: UInt64
    public var wanted: Wanted
    /// Only members of this node's own region count.
    public var isRegional: Bool
    /// The answer comes after this time at the latest, whoever has the version then.
    public var patience: Duration

    public init(number: UInt64, version: UInt64, wanted: Wanted, isRegional: Bool = false, patience: Duration) {
        self.number = number
        self.version = version
        self.wanted = wanted
        self.isRegional = isRegional
        self.patience = patience
    }
}

/// Who has a version on their disks.
public struct ConfirmedVersion: Hashable, Sendable {
    public var version: UInt64
    /// Members that said so, in the order in which they did.
    public var holders: [ActorID]
    /// Members that have not said so although their word was wanted: late, gone, or of a build that does not know the question.
    public var missing: [ActorID]

    public init(version: UInt64, holders: [ActorID], missing: [ActorID]) {
        self.version = version
        self.holders = holders
        self.missing = missing
    }
}
