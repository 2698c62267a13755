/// A request from the engine (the simulator or the runtime) to its node that the public `Event` and `Command` have no case for. Those are
/// released API; this type can gain cases.
package enum NodeCommand: Hashable, Sendable {
    /// Compares all rows with those of other members now. `NodeStatus.audit` shows the outcome.
    case audit
    /// Announces the node's new address and rejoins from there.
    case move(to: Address)
    /// Updates the node's own health report; see `report(_:lags:)`. It is encoded so that an event log has exactly what the node was given.
    case reportHealth([UInt8])
    /// Asks the other members for their replication lag, unless that was done a moment ago.
    case requestLags
    /// Gossips the health reports that are queued. The node schedules this itself, as `Timer.healthGossipDue`.
    case gossipHealth
    /// Begins a graceful stop: waits until a member that stays has all that the node has. The result is `NodeNotification.handedOver`.
    /// `hasUnlistedHosts` says that the cluster has permanent hosts that the node does not list, such as one that was stopped long ago.
    case handOver(timeout: Duration, hasUnlistedHosts: Bool = false)
    /// The node's certificates have new keys. It advertises them under a new generation, unless it does already.
    case advertiseKeys([PublicKeyID])
    /// Asks a member once which versions it has applied. The answer is `NodeNotification.position`.
    case askForPosition(of: ActorID, number: UInt64)
    case stand(SyncStanding)
}

/// Everything that the simulator and the runtime give to a node. `Event` is its public form, which cannot gain cases.
package enum NodeInput: Hashable, Sendable {
    case event(Event)
    case command(NodeCommand)
    /// The store finished the task that has this token.
    case storeReplied(StoreToken, StoreReply)
    case storeUpdated(StoreUpdate)
}
