import PatinaProtocol
import PatinaStore

/// Reads and changes the cluster records (`docs/internals/merging.md`). No rights are checked here.
package protocol ClusterRecordAccess: Sendable {
    /// The records of one kind, in the order of their keys.
    func clusterRecords(of kind: ClusterRecord.Kind) async throws(StoreError) -> [ClusterRecord]

    /// Makes the changes in one durable transaction. The caller checks `membersWithoutClusterRecords` first, as `ClusterChange` does.
    ///
    /// - Returns: the version that carries the changes to other members, or nil if nothing changed.
    func changeClusterRecords(_ changes: [ClusterRecordChange]) async throws(StoreError) -> UInt64?

    /// All records of the kind, now and after each change. A slow consumer gets only the newest. The stream ends at shutdown.
    func watchClusterRecords(of kind: ClusterRecord.Kind) -> AsyncStream<[ClusterRecord]>

    /// The longest of these lifetimes whose end this host's clock can be trusted to tell; nil if there is none. A record with a longer one
    /// may look expired only because the clock has jumped, so it must not be deleted.
    func longestTrustedLifetime(among lifetimes: [Duration]) async throws(StoreError) -> Duration?

    /// The present members that are not known to support cluster records. Such a member would defer a change, and then not be ready.
    func membersWithoutClusterRecords() async -> [MemberReport]
}
