import PatinaAccess
import PatinaIO
import PatinaPostgres
import PatinaProtocol
import PatinaRuntime

/// Gives the allocator of sequence values its file, and adds its `IdentityController` to the node.
enum IdentityService {
    /// The largest file that is read. `IdentityAllocator` writes much less.
    private static let fileByteLimit = 4 << 20

    /// Returns once the allocator knows the ranges and the members that the database has now.
    static func start(
        _ node: any AgentNode, _ configuration: AgentConfiguration, statistics: PostgresStatistics
    ) async throws -> IdentityAllocator {
        let (past, opened) = (node.past, OneShot<Void>())
        let allocator = try allocator(of: node.actor, past, configuration) { node.reviewControllers() }
        let isAdded = await node.addController {
            // A waiting write would start the timeout of a transaction that has the writer to itself, such as one that needs a range.
            IdentityController(allocator, past: past, mayWrite: { statistics.openLeaseCount != 1 }, opened: { opened.complete(()) })
        }
        if isAdded { _ = await opened.wait() }
        return allocator
    }

    /// A file that cannot be read is reported when the PostgreSQL port opens.
    static func noteStart(of database: OpenedDatabase, _ configuration: AgentConfiguration) {
        try? allocator(of: database.actor, database.past, configuration) {}.noteStart(database.past)
    }

    private static func allocator(
        of actor: ActorID, _ past: DatabasePast, _ configuration: AgentConfiguration, rangesChanged: @escaping @Sendable () -> Void
    ) throws -> IdentityAllocator {
        let path = configuration.database.path + "-identities"
        let saved = Files.exists(path) ? String(decoding: try Files.read(path, limit: fileByteLimit), as: UTF8.self) : nil
        return IdentityAllocator(
            node: actor, isFounder: configuration.gossip.bootstrap.isEmpty, lineage: past.lineage, isNewActor: past.isNewActor,
            salt: .random(in: 0 ... .max), saved: saved,
            save: { try Files.replace(path, with: Array($0.utf8), mode: 0o600) }, rangesChanged: rangesChanged)
    }
}
