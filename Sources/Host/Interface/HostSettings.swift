import PatinaProtocol
import PatinaStore

/// The settings of a host, from which the options of its store and the configuration of its node follow. The defaults are an agent's.
package struct HostSettings: Sendable {
    package var membership = MembershipConfiguration()
    package var broadcast = BroadcastConfiguration()
    package var sync = SyncConfiguration()
    package var limits = Limits()
    package var availability = AvailabilitySettings()
    package var health = HealthSettings()
    /// What the host advertises about itself. The driver adds the features of its transport.
    package var attributes = MemberAttributes()
    /// The options that users choose. Open the store with `storeOptions`.
    package var store = StoreOptions()
    /// The host has no `db.migrations` of its own, and takes that of its strictest peer.
    package var followsMigrationRule = false
    package var schema: [SchemaFile] = []
    /// The age at which the mark of a deleted key is purged.
    package var keyRetention = KeyValueTable.retention
    /// The features that the host does not advertise, as an older release would not.
    package var withheld: MemberFeatures = []
    /// False for a bare node, which the simulator runs unless a scenario selects an agent's defaults.
    package var runsControllers = true
    /// The host has a service registry, which reports `ControllerInput.ownChecks`, and a service catalog.
    package var runsServices = false
    package var mutant: HostMutant?

    package init() {}

    package var storeOptions: StoreOptions {
        var options = store
        (options.limits, options.awaitsCatchUp, options.remembersCluster) = (limits, true, runsControllers)
        options.updatesAwaitInserts = runsControllers && mutant != .updatesCreateRows
        options.skipsNumbersAtStart = mutant != .filesTrusted
        options.sharedSchema.mutant = mutant.flatMap { SharedSchemaOptions.Mutant(rawValue: $0.rawValue) }
        if mutant == .versionTablesIgnored { options.sharedSchema.versionTables = [] }
        return options
    }

    package var features: MemberFeatures {
        var features: MemberFeatures = [
            .pauses, .clusterRecords, .offers, .chunkParts, .healthReports, .clusterIdentity, .positions, .datagramCopies,
        ]
        if sync.copyBytes > 0 { features.insert(.snapshots) }
        if store.sharedSchema.isEnabled { features.formUnion([.sharedSchema, .migrations, .leaseStages]) }
        if store.sharedSchema.requiresAllHosts { features.insert(.migrationsNeedAllHosts) }
        if !store.builtIn.isEmpty { features.insert(.builtInTables) }
        if runsControllers, mutant != .builtInsQueued { features.formUnion([.builtInsFirst, .builtInDependencies]) }
        if runsControllers { features.insert(.standings) }
        if runsServices { features.insert(.checkEvidence) }
        return features.subtracting(withheld)
    }

    /// - Parameter network: the number that peers must share.
    package func node(
        for database: OpenedDatabase, network: UInt16, address: Address, bootstrap: [Address], seed: UInt64
    ) -> NodeConfiguration {
        var node = NodeConfiguration(
            actor: database.actor, address: address, generation: database.generation, cluster: network, bootstrap: bootstrap,
            membership: membership, broadcast: broadcast, sync: sync, limits: limits, seed: seed)
        node.attributes = (database.life.map { attributes.with($0, former: database.former) } ?? attributes).with(features: features)
        node.clusterIdentity = database.memory?.identity
        return node
    }

    /// Whether the schema files must wait until the node has synced, because its cluster may have a shared schema that they must not
    /// change. A host that already has tables is moving from files, and keeps applying them until the schema is seeded. Files that only
    /// the shared schema accepts always wait, until they seed it.
    package static func postpones(_ files: [SchemaFile], in store: Store, sharesSchema: Bool, joinsCluster: Bool) throws(StoreError) -> Bool
    {
        guard sharesSchema, !store.isSchemaShared else { return false }
        return try joinsCluster ? store.schemaHash() == 0 : store.schemaSeed(in: files) != nil
    }
}
