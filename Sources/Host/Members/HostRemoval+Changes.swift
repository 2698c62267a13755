import PatinaProtocol

extension HostRemoval {
    /// The number of forgotten hosts whose records are kept.
    static let forgottenLimit = 4_096

    /// The changes that record removals. They also delete the records of forgotten hosts that a later generation has superseded, and the
    /// oldest beyond `forgottenLimit`.
    ///
    /// - Parameter stored: the present records of the kind `removal`.
    package static func changes(recording new: [HostRemoval], besides stored: [ClusterRecord]) -> [ClusterRecordChange] {
        let old = stored.compactMap { record in HostRemoval(record).map { (key: record.key, removal: $0) } }
        var latest: [ActorID: UInt64] = [:]
        for removal in new + old.map(\.removal) {
            if case .forgotten(let generation) = removal.scope { latest[removal.actor] = max(latest[removal.actor] ?? 0, generation) }
        }
        var room = forgottenLimit - new.count { !$0.isPermanent }
        var deletions: [ClusterRecordChange] = []
        for (key, removal) in old.sorted(by: { ($0.removal.time, $0.key) > ($1.removal.time, $1.key) }) {
            guard case .forgotten(let generation) = removal.scope else { continue }
            if room > 0, generation == latest[removal.actor] { room -= 1 } else { deletions.append(.delete(.removal, key: key)) }
        }
        return deletions + new.map { .put($0.record) }
    }
}
