/// Version numbers by actor. An actor without versions has no entry.
package typealias VersionSets = SortedDictionary<ActorID, IntervalSet>

extension SortedDictionary where Key == ActorID, Value == IntervalSet {
    package mutating func insert(_ versions: IntervalSet, of actor: ActorID) {
        if !versions.isEmpty { update(actor, initial: IntervalSet()) { $0.insert(versions) } }
    }

    package mutating func remove(_ versions: ClosedRange<UInt64>, of actor: ActorID) {
        guard var rest = self[actor] else { return }
        rest.remove(versions)
        self[actor] = rest.isEmpty ? nil : rest
    }

    package func contains(_ id: ChunkID) -> Bool { self[id.actor]?.contains(id.version) ?? false }
}

extension VersionLedger {
    /// The subset of `versions` that is not on disk. A deferred version with all its chunks counts as on disk.
    package func lacking(_ versions: IntervalSet, of actor: ActorID) -> IntervalSet { self[actor]?.lacking(versions) ?? versions }
}

extension LedgerEntry {
    /// See `VersionLedger.lacking(_:of:)`.
    package func lacking(_ versions: IntervalSet) -> IntervalSet {
        var result = IntervalSet()
        for range in versions.ranges { result.insert(incomplete(in: range)) }
        for (version, partial) in partials where result.contains(version) && partial.missing.isEmpty { result.remove(version...version) }
        return result
    }
}
