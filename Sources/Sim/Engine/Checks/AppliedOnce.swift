import PatinaProtocol

/// The check `no-duplicate-apply`: a process never reports the same version as applied twice.
///
/// It does not verify that the store merged the rows only once. Merging is idempotent, so that would not be observable.
package struct AppliedOnce {
    private var seen: [Int: (processID: Int, versions: [ActorID: IntervalSet])] = [:]

    package init() {}

    /// Records that a version was applied. Returns true if the same process had already applied it.
    package mutating func record(_ actor: ActorID, _ version: UInt64, at host: Int, processID: Int) -> Bool {
        if seen[host]?.processID != processID { seen[host] = (processID, [:]) }
        if seen[host]?.versions[actor]?.contains(version...version) == true { return true }
        seen[host]?.versions[actor, default: IntervalSet()].insert(version...version)
        return false
    }
}
