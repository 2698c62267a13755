import PatinaProtocol
import PatinaStore

/// What a host reads from its store before it starts.
package struct OpenedDatabase: Sendable {
    package var actor: ActorID
    package var generation: UInt64
    package var ledger: VersionLedger
    package var members: [MemberRecord]
    /// Nil for a database that cannot be cloned, because it has no files.
    package var life: MemberLife?
    package var former: FormerIdentity?
    /// `Store.absentVersions`
    package var absentVersions: [UInt8] = []
    /// Nil unless the host runs controllers.
    package var memory: ClusterMemory?

    package init(actor: ActorID, generation: UInt64, ledger: VersionLedger, members: [MemberRecord]) {
        (self.actor, self.generation, self.ledger, self.members) = (actor, generation, ledger, members)
    }

    package init(_ store: Store) throws(StoreError) {
        self.init(actor: store.actor, generation: store.generation, ledger: store.ledger, members: try store.members())
        (life, former, absentVersions, memory) = (store.life, store.former, try store.absentVersions(), try ClusterMemory(of: store))
    }

    package var past: DatabasePast {
        var past = DatabasePast()
        (past.lineage, past.floor) = (memory?.lineage ?? 0, life?.floor ?? 0)
        past.versions = ledger[actor]?.complete ?? IntervalSet()
        past.formerActor = former?.actor
        past.isNewMember = memory?.mark == .never
        return past
    }
}

/// How a host that has just been set up enters its cluster.
package enum ImageExit: Sendable { case founding, joining }

extension Store {
    /// Prepares the database of a host that has just been set up for a cluster. It may come from a machine image, whose other instances
    /// have the same actor ID. Unless it is a member's already, its next opening gives it a new one, and keeps its rows.
    ///
    /// A founder is the only instance that keeps the old ID's last versions.
    package func leaveImage(_ exit: ImageExit) throws(StoreError) {
        let database = try OpenedDatabase(self)
        let mark = database.memory?.mark ?? .never
        let continuesMember = try wasRestoredAsItsActor() && !database.past.versions.isEmpty
        let isImage = mark == .restored ? !continuesMember : generation > 1 && mark == .never
        guard isImage, database.members.allSatisfy({ $0.actor == actor }) else { return }
        // Instances may have used the same numbers since the copy, so those versions are reissued. If the files do not show when they were
        // copied, the last run that wrote stands for that time.
        let lastRun = ledger[actor]?.complete.ranges.last
        let copiedAt = life.homes.count > 1 ? life.homeFloor : (lastRun?.lowerBound ?? 1) - 1
        // Otherwise the old ID would stay a member that has failed.
        _ = perform(.saveMembers([]))
        try show(MemberChanges(forgotten: [actor]))
        try giveUpIdentity(above: exit == .founding ? lastRun?.upperBound ?? 0 : copiedAt)
    }
}

/// What a driver knows about the circumstances of its host.
package struct HostEnvironment {
    /// The bootstrap list is empty or has only this host's address.
    package var isFirst: Bool
    /// The host has certificates for a cluster.
    package var hasCredentials = false
    /// Files that outlast the database show that the cluster exists: a certificate from a signer, or a signer's register of other hosts.
    package var knowsCluster = false
    /// That register names hosts which an earlier database of this host knew.
    package var hasLostPeers = false
    /// False if the schema files were postponed until the node has synced.
    package var hasAppliedFiles = true
    /// The details of the members that SQL queries can read.
    package var memberDetails: MemberDetails
    /// The number of versions that are deferred until the schema accepts them, as of the writer's last turn.
    package var deferredVersions: () -> Int
    /// The same for the updates that wait for their rows' inserts.
    package var waitingUpdates: () -> Int = { 0 }
    /// A peer that refuses this host's certificate as revoked.
    package var refusingPeer: () -> Address? = { nil }
    /// Nil if the host has no denial file.
    package var denials: DenialKeeper?
    /// The keys of this host's gossip certificates and of their issuers.
    package var certificateKeys: () -> [PublicKeyID] = { [] }

    package init(isFirst: Bool, memberDetails: MemberDetails, deferredVersions: @escaping () -> Int) {
        (self.isFirst, self.memberDetails, self.deferredVersions) = (isFirst, memberDetails, deferredVersions)
    }
}

extension OpenedDatabase {
    /// A restored first host that has given up on its peers has not synced either. It has the versions of other actors, although it has
    /// no peer that could have sent them.
    package var mayReplaceLostOne: Bool {
        memory?.mark == .never && (ledger.actors.allSatisfy { $0 == actor } || members.contains { $0.actor != actor })
    }
}
