import PatinaCore

/// Which buffered pieces fit the schema and have their rows in order, so that they can be merged one after the other. It is found out when
/// a piece comes, because nobody can write while the last one has all of them merged.
struct SeparatePieces {
    /// Versions that are remembered; of others the pieces are looked at again.
    private static let limit = 64

    private struct Version: Hashable {
        var site: Int
        var version: UInt64
    }

    private var schemaVersion: Int64 = -1
    /// The sequence numbers of the pieces.
    private var known: [Version: Set<ClosedRange<UInt64>>] = [:]

    /// - Parameter isSeparate: what has been found out about a piece that is about to be buffered.
    mutating func note(_ id: ChunkID, site: Int, _ catalog: Catalog, isSeparate: Bool) {
        if catalog.schemaVersion != schemaVersion { (schemaVersion, known) = (catalog.schemaVersion, [:]) }
        let version = Version(site: site, version: id.version)
        // One with the same numbers may have come before, and been taken back.
        guard isSeparate else {
            known[version]?.remove(id.sequences)
            return
        }
        if known[version] == nil, known.count >= Self.limit { known = [:] }
        known[version, default: []].insert(id.sequences)
    }

    func contains(_ id: ChunkID, site: Int, _ catalog: Catalog) -> Bool {
        catalog.schemaVersion == schemaVersion && known[Version(site: site, version: id.version)]?.contains(id.sequences) == true
    }

    mutating func forget(_ version: UInt64, site: Int) { known[Version(site: site, version: version)] = nil }
}
