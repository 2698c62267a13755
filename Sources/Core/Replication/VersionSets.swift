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

    package func covers(_ other: VersionSets) -> Bool {
        other.allSatisfy { actor, versions in self[actor].map { versions.ranges.allSatisfy($0.contains) } ?? false }
    }

    package mutating func insert(_ other: VersionSets) { for (actor, versions) in other { insert(versions, of: actor) } }

    package mutating func remove(_ versions: IntervalSet, of actor: ActorID) {
        guard let rest = self[actor]?.subtracting(versions) else { return }
        self[actor] = rest.isEmpty ? nil : rest
    }
}

extension VersionLedger {
    /// The subset of `versions` that is not on disk. A deferred version with all its chunks counts as on disk.
    package func lacking(_ versions: IntervalSet, of actor: ActorID) -> IntervalSet { self[actor]?.lacking(versions) ?? versions }

    /// The versions that are merged or known to be empty.
    package var completeVersions: VersionSets {
        var result = VersionSets()
        for (position, actor) in actors.enumerated() { result.insert(entry(at: position).complete, of: actor) }
        return result
    }

    /// The subset of `versions` that readers do not see. Unlike `lacking`, it includes the deferred versions.
    package func unapplied(among versions: VersionSets) -> VersionSets {
        var result = VersionSets()
        for (actor, set) in versions {
            let entry = self[actor] ?? LedgerEntry()
            var rest = IntervalSet()
            for range in set.ranges { rest.insert(entry.incomplete(in: range)) }
            result.insert(rest, of: actor)
        }
        return result
    }

    /// Whether readers see all of `versions`.
    package func hasApplied(_ versions: VersionSets) -> Bool {
        versions.allSatisfy { actor, set in
            guard let entry = self[actor] else { return false }
            return set.ranges.allSatisfy { entry.incomplete(in: $0).isEmpty }
        }
    }
}

extension LedgerEntry {
    /// The versions that have all their chunks, and wait for the schema or for a paused table.
    package var deferred: IntervalSet {
        var versions = IntervalSet()
        for (version, partial) in partials where partial.missing.isEmpty { versions.insert(version) }
        return versions
    }

    /// See `VersionLedger.lacking(_:of:)`.
    package func lacking(_ versions: IntervalSet) -> IntervalSet {
        var result = IntervalSet()
        for range in versions.ranges { result.insert(incomplete(in: range)) }
        for (version, partial) in partials where result.contains(version) && partial.missing.isEmpty { result.remove(version...version) }
        return result
    }
}
