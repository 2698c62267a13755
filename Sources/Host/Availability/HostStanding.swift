import PatinaProtocol

/// How far this node trusts the health checks of a member. DNS, the Consul API, SQL and templates all follow it.
package enum HostStanding: Hashable, Sendable {
    /// Why the stored results of a member's checks may be out of date.
    package enum Doubt: Hashable, Sendable {
        /// The member is down, but this node may be the one that is cut off.
        case isolation
        /// Its agent has stopped gracefully, or has started and not run its checks yet.
        case restart
        /// It cannot store its results.
        case disk
        /// This node has not caught up, or cannot store what it receives.
        case staleCopy
    }

    case trusted
    /// Its instances are served with their last known health, if a query would otherwise find no healthy one.
    case doubted(Doubt)
    /// That health is too old, so such a query fails.
    case unknown(Doubt)
    /// Its instances are critical.
    case failed
    /// It has left the cluster, and its instances are not listed.
    case gone

    package var doubt: Doubt? {
        switch self {
        case .doubted(let doubt), .unknown(let doubt): doubt
        case .trusted, .failed, .gone: nil
        }
    }

    /// Whether its instances can be served at all.
    package var isServed: Bool {
        switch self {
        case .trusted, .doubted: true
        case .unknown, .failed, .gone: false
        }
    }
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
}

/// The members that have changed. Nil is a forgotten one.
package typealias ServiceHostChanges = [ActorID: ServiceHost?]
