import PatinaCore

/// Remembers which buffered chunks of a large version fit the schema and have their rows in order, so that they can be merged one by one.
/// Each is checked on arrival, because the final merge blocks all writes and should not read every chunk twice.
struct SeparatePieces {
    /// The most versions that are remembered. The chunks of others are checked again.
    private static let limit = 64

    private struct Version: Hashable {
        var site: Int
        var version: UInt64
    }

    private var schemaVersion: Int64 = -1
    /// The sequence ranges of the chunks.
    private var known: [Version: Set<ClosedRange<UInt64>>] = [:]

    /// - Parameter isSeparate: the result of checking a chunk that is about to be buffered.
    mutating func note(_ id: ChunkID, site: Int, _ catalog: Catalog, isSeparate: Bool) {
        if catalog.schemaVersion != schemaVersion { (schemaVersion, known) = (catalog.schemaVersion, [:]) }
        let version = Version(site: site, version: id.version)
        // A chunk with the same range may have been noted before and rolled back.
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
