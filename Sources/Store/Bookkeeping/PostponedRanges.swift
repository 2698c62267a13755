import PatinaCore

/// Versions that are complete although nothing of them was written, because nothing of them won: known in memory, and written to
/// `__patina_ledger` with the next merge that writes anything, or after a while. A crash in between loses nothing but the knowledge: sync
/// brings the versions again, and they lose again.
struct PostponedRanges {
    /// In ascending order of site.
    private(set) var sites: [(site: Int, versions: IntervalSet)] = []
    /// Additions since the last time that they were written.
    private(set) var count = 0

    /// So many additions are written at the latest.
    static let limit = 64

    var isEmpty: Bool { sites.isEmpty }

    mutating func add(_ completed: [(site: Int, versions: IntervalSet)]) {
        count += 1
        sites = Self.union(sites, completed)
    }

    static func union(
        _ left: [(site: Int, versions: IntervalSet)], _ right: [(site: Int, versions: IntervalSet)]
    ) -> [(site: Int, versions: IntervalSet)] {
        var result = left
        for (site, versions) in right {
            if let index = result.firstIndex(where: { $0.site == site }) {
                for range in versions.ranges { result[index].versions.insert(range) }
            } else {
                result.append((site, versions))
            }
        }
        return result.sorted { $0.site < $1.site }
    }
}
