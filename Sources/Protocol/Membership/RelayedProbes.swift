/// The indirect probes (SWIM's ping-req) that this node is running for other members, by the sequence number of its own ping.
struct RelayedProbes: Sendable {
    /// The member that asked for a probe, and its own sequence number for it.
    struct Requester: Hashable, Sendable {
        let address: Address
        let sequence: UInt64
    }

    private struct Relay: Sendable {
        let requester: Requester
        let target: ActorID
        /// How long a late acknowledgement is still forwarded after the negative one.
        let grace: Duration
        var hasTimedOut = false
    }

    private var relays: [UInt64: Relay] = [:]

    var count: Int { relays.count }
    var isEmpty: Bool { relays.isEmpty }

    /// Starts a probe and returns its timeout, which is short enough for a reply to reach the requester before `requesterTimeout` ends.
    mutating func start(_ sequence: UInt64, of target: ActorID, for requester: Requester, requesterTimeout: Duration) -> Duration {
        let timeout = requesterTimeout * 3 / 5
        relays[sequence] = Relay(requester: requester, target: target, grace: requesterTimeout - timeout)
        return timeout
    }

    /// Completes a probe that `target` has acknowledged, and returns the member to forward the acknowledgement to.
    mutating func acknowledge(_ sequence: UInt64, by target: ActorID) -> Requester? {
        guard let relay = relays[sequence], relay.target == target else { return nil }
        relays[sequence] = nil
        return relay.requester
    }

    /// Handles a probe's timer. The first time, it returns the member that is owed a negative acknowledgement and how much longer to wait.
    /// The second time, it drops the probe.
    mutating func timeOut(_ sequence: UInt64) -> (requester: Requester, grace: Duration)? {
        guard var relay = relays.removeValue(forKey: sequence), !relay.hasTimedOut else { return nil }
        relay.hasTimedOut = true
        relays[sequence] = relay
        return (relay.requester, relay.grace)
    }

    mutating func removeAll() { relays.removeAll() }
}
