import PatinaCore

/// Bytes of the chunks that are buffered, or more: what became complete is taken off when it matters.
struct BufferedBytes {
    var bytes = Int.max / 2
    var isExact = false
}

/// Bounds the versions of which only a part is here (`StoreOptions.partialBytes`). Mostly the rest is on its way. Where the writer died
/// before it had sent everything, it never comes, and the part would stay for ever.
extension Store {
    /// Refuses a chunk that has no room. It leaves no trace, so sync asks for it again later.
    func checkRoom(for chunk: Chunk, site: Int) throws(MergeFailure) {
        let (count, limit) = (chunk.body.count, options.partialBytes)
        guard buffered.bytes + count > limit else { return }
        do throws(StoreError) {
            if !buffered.isExact { buffered = BufferedBytes(bytes: try countBuffered(), isExact: true) }
            guard buffered.bytes + count > limit else { return }
            // What has begun may end, and make room by that: all of them within twice the limit, and the largest whatever its size.
            if ledger[chunk.id.actor]?.partials[chunk.id.version] != nil {
                if buffered.bytes + count <= 2 * limit { return }
                if try countBuffered(site: site, version: chunk.id.version) >= buffered.bytes / 2 { return }
            }
        } catch {
            throw .store(error)
        }
        throw .refused("\(buffered.bytes >> 20) MiB of versions that are not complete are here already; it is asked for again later")
    }

    private func countBuffered() throws(StoreError) -> Int {
        Int(try connection.integer("SELECT coalesce(sum(length(body)), 0) FROM __patina_chunks"))
    }

    private func countBuffered(site: Int, version: UInt64) throws(StoreError) -> Int {
        let sum = try connection.statement("SELECT coalesce(sum(length(body)), 0) FROM __patina_chunks WHERE site = ?1 AND version = ?2")
        try sum.bind(1, site)
        try sum.bind(2, version)
        defer { sum.reset() }
        return try sum.step() ? Int(sum.integer(0)) : 0
    }

    /// Takes the oldest parts away when there are many. To be called before anybody was told that they are here: so whoever has such a
    /// version is asked for all of it.
    func dropOldParts() throws(StoreError) {
        var excess = try countBuffered() - options.partialBytes / 2
        guard excess > 0 else { return }
        var parts: [(site: Int, version: UInt64)] = []
        let oldest = try connection.prepareUncached(
            """
            SELECT site, version, sum(length(body)) FROM __patina_chunks AS c
            WHERE site <> \(ownSite) AND NOT EXISTS (SELECT 1 FROM __patina_waiting AS w WHERE w.site = c.site AND w.version = c.version)
            GROUP BY site, version ORDER BY max(timestamp), site, version
            """)
        while excess > 0, try oldest.step() {
            parts.append((Int(oldest.integer(0)), oldest.unsigned(1)))
            excess -= Int(oldest.integer(2))
        }
        oldest.reset()
        guard !parts.isEmpty else { return }
        try write { () throws(StoreError) in
            for part in parts { try Bookkeeping.deleteChunks(connection, site: part.site, part.version...part.version) }
        }
    }
}
