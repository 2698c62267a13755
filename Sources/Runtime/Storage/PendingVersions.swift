import PatinaIO
import PatinaProtocol
import PatinaStore
import Synchronization

/// Lets reads wait for DDL that is merged, but that needs an online rebuild to take effect.
final class PendingVersions: Sendable {
    /// A rebuild takes far longer.
    private static let pollInterval = Duration.milliseconds(20)

    private let versions = Mutex(VersionSets())
    private let revision = Atomic<UInt64>(0)

    /// Call it on the writer's thread, before the node learns of a merge. After a failed read, the next call tries again.
    func publish(_ store: Store) {
        let current = store.migrations.pendingRevision
        guard current != revision.load(ordering: .relaxed), let pending = try? store.migrations.pendingVersions() else { return }
        versions.withLock { $0 = pending }
        revision.store(current, ordering: .relaxed)
    }

    /// Returns false if one of the versions is still pending at the deadline.
    func wait(for wanted: VersionSets, until deadline: Instant) async -> Bool {
        while isPending(wanted) {
            guard Instant.now < deadline, (try? await Task.sleep(for: Self.pollInterval)) != nil else { return false }
        }
        return true
    }

    private func isPending(_ wanted: VersionSets) -> Bool {
        for (actor, pending) in versions.withLock({ $0 }) where wanted[actor]?.intersection(pending).isEmpty == false { return true }
        return false
    }
}
