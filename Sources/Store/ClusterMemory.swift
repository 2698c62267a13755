import PatinaCore

/// What a database remembers of its cluster from the previous run, with `StoreOptions.remembersCluster`.
package struct ClusterMemory: Sendable {
    package var mark: SyncMark?
    package var identity: ClusterIdentity?
    /// The rows of `__patina_members`, each with the time of its last state change in milliseconds since 1970.
    package var members: [(row: MemberChanges.Row, since: Int64)]
    /// The runtime's encoding of the hosts that the node has known.
    package var knownHosts: [UInt8] = []
    /// The members that could not store the results of their health checks.
    package var doubtedHosts: [ActorID] = []
    /// Changes when the database is restored or copied.
    package var lineage: UInt64 = 0

    private static let identityKey = "cluster-identity"
    private static let knownHostsKey = "known-hosts"
    private static let doubtedHostsKey = "doubted-hosts"

    package init(of store: Store) throws(StoreError) {
        try store.checkUsable()
        mark = try SyncMark.read(store.connection)
        // A backup may be restored into another cluster, such as one for staging. In its own cluster, the node learns the identity again.
        let bits = mark == .restored ? nil : try Bookkeeping.readMeta(store.connection, Self.identityKey)
        identity = bits.flatMap { ClusterIdentity(bits: UInt64(bitPattern: $0)) }
        members = try MembersTable.read(store.connection)
        lineage = try Lineage.read(store.connection)
        knownHosts = try Self.read(Self.knownHostsKey, in: store)
        var reader = ByteReader(try Self.read(Self.doubtedHostsKey, in: store))
        while let actor = try? reader.readActor(), (try? reader.readVarint()) != nil { doubtedHosts.append(actor) }
    }

    package static func keep(knownHosts: [UInt8], in store: Store) throws(StoreError) {
        try keep(knownHosts, as: knownHostsKey, in: store)
    }

    package static func keep(doubtedHosts: [ActorID], in store: Store) throws(StoreError) {
        var writer = ByteWriter()
        for actor in doubtedHosts {
            writer.write(actor)
            // Release 0.6.0 reads a deadline here.
            writer.writeVarint(0)
        }
        try keep(writer.bytes, as: doubtedHostsKey, in: store)
    }

    private static func read(_ key: String, in store: Store) throws(StoreError) -> [UInt8] {
        let stored = try store.connection.prepareUncached("SELECT value FROM __patina_meta WHERE key = '\(key)'")
        var bytes: [UInt8] = []
        while try stored.step() { bytes = stored.blob(0) }
        return bytes
    }

    private static func keep(_ bytes: [UInt8], as key: String, in store: Store) throws(StoreError) {
        try store.checkUsable()
        try store.write { () throws(StoreError) in
            let statement = try store.connection.statement("INSERT OR REPLACE INTO __patina_meta VALUES ('\(key)', ?1)")
            try statement.bind(1, blob: bytes)
            try statement.run()
        }
    }

    package static func keep(_ identity: ClusterIdentity, in store: Store) throws(StoreError) {
        try store.checkUsable()
        try store.write { () throws(StoreError) in
            try Bookkeeping.writeMeta(store.connection, identityKey, Int64(bitPattern: identity.bits))
        }
    }

    package static func keep(_ mark: SyncMark, in store: Store) throws(StoreError) {
        try store.checkUsable()
        guard try SyncMark.read(store.connection) != mark else { return }
        try store.write { () throws(StoreError) in try mark.write(store.connection) }
    }
}
