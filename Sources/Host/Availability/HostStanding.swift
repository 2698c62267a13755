import PatinaProtocol

/// What a member adds to the health of its instances. DNS, the Consul API, SQL, aliases and templates all follow it.
package enum HostStanding: Hashable, Sendable {
    /// Its instances have the health of their checks.
    case trusted
    /// This node is out of contact with it, and may be the one that is cut off. Or it has failed checks that it cannot name. Its instances
    /// have their last known health, for a query that would otherwise find no healthy one.
    case lastKnown
    /// This node has been isolated for too long, or the member is this node and has not run its checks yet. An answer that depends on its
    /// instances is an error.
    case unknown
    /// Its instances are critical.
    case failed
    /// It has left the cluster, and its instances are not listed.
    case gone

    package var isInDoubt: Bool { self == .lastKnown || self == .unknown }
    /// Whether its instances can be served at all.
    package var isServed: Bool { self == .trusted || self == .lastKnown }
}

/// The state of this host's own checks, as its service registry reports it.
package struct OwnChecks: Hashable, Sendable {
    package struct Result: Hashable, Sendable {
        package var status: String
        package var output: String

        package init(status: String, output: String) { (self.status, self.output) = (status, output) }
    }

    package var evidence: CheckEvidence
    /// The results that the tables lack, by check ID. This host serves them from memory.
    package var unstored: [String: Result]

    package init(_ evidence: CheckEvidence, unstored: [String: Result] = [:]) { (self.evidence, self.unstored) = (evidence, unstored) }
}

/// A member as the service catalog needs it. Unlike a row of `__patina_members`, it is current even if the disk is full.
package struct ServiceHost: Hashable, Sendable {
    package var record: MemberRecord
    /// Nil while it is unknown or withheld.
    package var name: String?
    package var region: String?
    package var state: Member.State
    /// When it entered that state.
    package var since: Instant
    package var roundTripClass: Int?
    package var standing: HostStanding
    /// See `OwnChecks.unstored`. Empty for other members.
    package var unstored: [String: OwnChecks.Result] = [:]
    /// The tags of its failures and setbacks (`CheckEvidence`) that this node's tables lack.
    package var failures: Set<UInt32> = []
}

/// The members that have changed. Nil is a forgotten one.
package typealias ServiceHostChanges = [ActorID: ServiceHost?]
