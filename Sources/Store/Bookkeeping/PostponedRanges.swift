import PatinaCore

/// Complete versions that changed nothing, because they lost every conflict, and that are not yet recorded in `__patina_ledger`.
///
/// Such versions are recorded with the next merge that writes anything, or by maintenance. A crash before that is harmless: sync fetches
/// the versions again, and they lose again.
struct PostponedRanges {
    /// The postponed versions, in ascending order of site.
    private(set) var sites: [(site: Int, versions: IntervalSet)] = []
    /// The number of additions since the ranges were last written.
    private(set) var count = 0

    /// The ranges are written after this many additions at the latest.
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
