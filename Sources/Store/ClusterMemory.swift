import PatinaCore

/// What a database remembers of its cluster from the previous run, with `StoreOptions.remembersCluster`.
package struct ClusterMemory: Sendable {
    package var mark: SyncMark?
    /// The rows of `__patina_members`, each with the time of its last state change in milliseconds since 1970.
    package var members: [(row: MemberChanges.Row, since: Int64)]

    package init(of store: Store) throws(StoreError) {
        try store.checkUsable()
        mark = try SyncMark.read(store.connection)
        members = try MembersTable.read(store.connection)
    }

    package static func keep(_ mark: SyncMark, in store: Store) throws(StoreError) {
        try store.checkUsable()
        guard try SyncMark.read(store.connection) != mark else { return }
        try store.write { () throws(StoreError) in try mark.write(store.connection) }
    }
}
