/// Something that a node reports to its engine besides its effects. Unlike `Effect`, which is released API, this type can gain cases.
///
/// Notifications follow deterministically from the node's inputs, and are not written to event logs.
package enum NodeNotification: Hashable, Sendable {
    /// The node has every version that its peers knew at some moment since it started. Reported once.
    case caughtUp
    /// The node is still catching up, but has the versions of built-in tables of a peer that has caught up. It may be repeated.
    case builtInsCaughtUp
    /// A sync session has completed, and its versions are stored. Only a node with a `SyncStanding` reports this, and before `caughtUp`.
    indirect case level(with: [LevelPeer])
    /// A broadcast with cluster records has arrived. The store may be busy for long before it merges them.
    indirect case recordsArrived(Chunk)
    /// A message of another cluster arrived, from a different address than the previous one.
    case foreignNodeSeen(Address)
    /// `Node.clusterIdentity` changed, and the engine should store it.
    case clusterIdentityChanged(ClusterIdentity)
    /// A node of another cluster called this one, because it remembers a member at this node's address.
    case otherClusterCalled(Address)
    /// An audit found a difference or finished a pass.
    indirect case audited(AuditStatus)
    /// `Node.absentVersions` changed.
    case absentVersionsChanged
    /// Another node has this node's actor ID. The engine must have the store take this step, and retry until it succeeds.
    indirect case resolveClone(CloneResolution)
    /// `NodeCommand.handOver` has ended, and the engine should make the node leave.
    indirect case handedOver(HandoverOutcome)
    /// A member has answered the `NodeCommand.askForPosition` with this number.
    indirect case position(of: ActorID, number: UInt64, VersionSets)
    /// A snapshot transfer started, progressed or ended.
    indirect case snapshot(SnapshotNotification)
    /// A member was forgotten, this node was removed, or versions were lost with their writer.
    indirect case removal(RemovalNotification)
    /// A member has sent a message about a migration lease.
    indirect case lease(LeaseMessage)
}

/// The state that the node last reported in `NodeNotification`s, so that it reports nothing twice.
struct NotificationState {
    var levelRevision = 0
    var audit: (findings: UInt64, passes: UInt64) = (0, 0)
    var absentRevision = 0
    var cloneResolver = CloneResolver()
}

extension Node {
    /// Reports what the last input changed.
    mutating func appendNotifications(into effects: inout Effects) {
        if notified.absentRevision != sync.absent.revision {
            notified.absentRevision = sync.absent.revision
            effects.append(notification: .absentVersionsChanged)
        }
        if notified.levelRevision != sync.caughtUp.revision, sync.standing != nil, hasStoredFetchedVersions,
            let peers = sync.caughtUp.levelPeers(among: membership.members, ledger)
        {
            notified.levelRevision = sync.caughtUp.revision
            effects.append(notification: .level(with: peers))
        }
        if !sync.caughtUp.isComplete { appendCatchUp(into: &effects) }
        if membership.clones.hasEvidence { appendCloneResolutions(into: &effects) }
        if notified.audit != (sync.audit.status.findings, sync.audit.status.passes) {
            notified.audit = (sync.audit.status.findings, sync.audit.status.passes)
            effects.append(notification: .audited(sync.audit.status))
        }
    }

    private mutating func appendCatchUp(into effects: inout Effects) {
        if isCaughtUpNow {
            sync.caughtUp.isComplete = true
            effects.append(notification: .caughtUp)
        } else if let versions = sync.builtInsToApply, ledger.hasApplied(versions) {
            sync.builtInsToApply = nil
            effects.append(notification: .builtInsCaughtUp)
        }
    }

    private mutating func appendCloneResolutions(into effects: inout Effects) {
        if let twin = membership.twin, let life = configuration.attributes.life {
            let own = MemberRecord(actor: configuration.actor, address: configuration.address, generation: configuration.generation)
            if let resolution = notified.cloneResolver.meet(twin, beside: own, life) {
                effects.append(notification: .resolveClone(resolution))
            }
        }
        for resolution in notified.cloneResolver.observe(of: membership.copies) { effects.append(notification: .resolveClone(resolution)) }
    }
}
