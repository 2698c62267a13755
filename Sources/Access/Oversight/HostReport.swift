import PatinaProtocol

/// A member as an operator sees it: what this node has seen of it, and what it has said of itself.
package struct HostReport: Hashable, Sendable {
    /// What a member has said last of how it is.
    package struct Condition: Hashable, Sendable {
        /// As `patina --version` has it.
        package var build = ""
        package var hasCaughtUp = true
        /// Versions that it knows of and has not.
        package var missingVersions: UInt64 = 0
        /// For how long it has lacked what it lacks; zero when that is nothing.
        package var behind = Duration.zero
        package var lag99: Duration?
        package var freeBytes: UInt64?
        /// Of another member texts may be cut short and the last ones left out; those of `Trouble.Kind.cutOff` are not told.
        package var troubles: [Trouble] = []
        /// When the member said it, in milliseconds since 1970 by this node's clock. It says nothing while nothing changes.
        package var heard: Int64 = 0

        package init() {}
    }

    package var member: MemberReport
    package var isSelf = false
    /// When this node last heard from it or, by way of others, of its being alive, in milliseconds since 1970: now, for a member
    /// that nobody suspects.
    package var lastHeard: Int64?
    /// Nil for a build that does not tell, and before it has.
    package var condition: Condition?
    /// How long writes take to get to it, by where they were made; empty where it has not told.
    package var lags: [OriginLag] = []

    package init(_ member: MemberReport) { self.member = member }
}

/// How long the writes of one host or region took to arrive, over the last two minutes.
package struct OriginLag: Hashable, Sendable {
    package enum Origin: Hashable, Sendable {
        case host(ActorID)
        /// By its name; empty for members that say none.
        case region(String)
    }

    package var origin: Origin
    package var median: Duration
    package var percentile99: Duration

    package init(_ origin: Origin, median: Duration, percentile99: Duration) {
        self.origin = origin
        self.median = median
        self.percentile99 = percentile99
    }
}

/// A backend that knows how every member is.
package protocol HostSource: AgentBackend {
    /// Every member that is remembered, this node and dead ones included.
    ///
    /// - Parameter withLags: somebody wants `HostReport.lags` of other members, which may cost messages.
    func hosts(withLags: Bool) async -> [HostReport]
}
