import PatinaHost
import PatinaIO
import PatinaProtocol
import PatinaStore

/// The file that holds a host's `Denials`, as it was at the start.
package struct DenialFile: Sendable {
    /// Room for about a million removed hosts.
    private static let byteLimit = 512 << 20

    private let path: String
    private let saved: Denials

    /// Reads the file, if there is one. Blocks.
    package init(path: String) throws {
        self.path = path
        saved = Files.exists(path) ? try Denials(bytes: Files.read(path, limit: Self.byteLimit)) : Denials()
    }

    /// The name does not begin with the database's, so that removing `state.db*` keeps the file.
    package static func path(database: String) -> String { "\(Files.parent(of: database) ?? "")/denials-\(Files.name(of: database))" }

    /// Puts the denials in force for all readers of the cluster records.
    func open(for owner: Denials.Owner, memory: ClusterMemory?, in writer: WriterThread) async throws(StoreError) -> DenialKeeper {
        // It holds no secret, and must stay readable if the agent was once started as root.
        let keeper = DenialKeeper(saved, owner: owner, memory: memory) { [path] in try Files.renewSecret(path, with: $0, newMode: 0o644) }
        try await writer.request(lane: .control, timeout: nil) { (store: Store) throws(StoreError) in
            // A backup may have the identity of another cluster, which would count once the node has caught up.
            if memory?.identity == nil, let identity = keeper.identity { try? ClusterMemory.keep(identity, in: store) }
            try writer.recordObservers.apply(keeper, store)
        }
        return keeper
    }
}
