import PatinaCore

/// Reads sample chunks from a database, for training a compression dictionary.
extension DatabaseLook {
    /// The most bytes of chunks that are in memory at a time.
    private static let sampleBytes = 1 << 20

    /// Passes the chunks of the newest versions to `take`, as peers would receive them, for training a compression dictionary.
    ///
    /// - Parameters:
    ///   - limit: the most versions to read.
    ///   - take: receives each chunk and its index within its version.
    /// - Throws: the errors of `unapplied` and of `take`.
    package static func sample(path: String, versions limit: Int, take: (Chunk, Int) throws -> Void) throws {
        let connection = try open(path)
        defer { connection.close() }
        let clocks = ReaderClocks(connection)
        defer { clocks.close() }
        for (actor, version) in try newestVersions(limit, connection, try clocks.currentSites()) {
            var wants = [ReadRequest.Want.versions(actor, version...version)]
            var number = 0
            while !wants.isEmpty {
                let reader = VersionReader(clocks: try clocks.current(), limits: Limits(), refreshesClocks: true)
                guard case .read(let chunks, _, let rest) = try reader.read(ReadRequest(wants: wants, byteLimit: sampleBytes)) else {
                    break
                }
                for chunk in chunks {
                    try take(chunk, number)
                    number += 1
                }
                wants = rest
            }
        }
    }

    private static func newestVersions(_ limit: Int, _ connection: Connection, _ sites: SiteTable) throws(StoreError) -> [(ActorID, UInt64)]
    {
        let rows = try connection.prepareUncached("SELECT id FROM __patina_versions ORDER BY timestamp DESC, id DESC LIMIT ?1")
        try rows.bind(1, limit)
        var versions: [(ActorID, UInt64)] = []
        while try rows.step() {
            let site = Int(rows.unsigned(0) >> Bookkeeping.versionBits)
            // An actor may have been added since the sites were read.
            if site < sites.count { versions.append((sites.actors[site], Bookkeeping.version(ofID: rows.integer(0)))) }
        }
        return versions
    }
}
