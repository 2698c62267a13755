import PatinaProtocol

/// The members that could not store the results of their checks. Their rows may show dead instances as passing, so a restart of this node
/// must not make it trust them again.
struct DiskDoubts: Equatable {
    /// When each member's last known instances stop being served.
    var servedUntil: [ActorID: Instant] = [:]

    init() {}

    /// Decoding stops at the first invalid entry.
    ///
    /// - Parameters:
    ///   - wall: milliseconds since 1970.
    ///   - limit: the longest remaining time, in case the clock was set back.
    init(bytes: [UInt8], now: Instant, wall: Int64, limit: Duration) {
        var reader = ByteReader(bytes)
        while let actor = try? reader.readActor(), let end = try? reader.readVarint() {
            servedUntil[actor] = now + .milliseconds(min(max(Int64(clamping: end) - max(wall, 0), 0), limit.milliseconds))
        }
    }

    func bytes(now: Instant, wall: Int64) -> [UInt8] {
        var writer = ByteWriter()
        for actor in servedUntil.keys.sorted() {
            let until = servedUntil[actor] ?? now
            writer.write(actor)
            writer.writeVarint(until > now ? UInt64(clamping: wall + (until - now).milliseconds) : 0)
        }
        return writer.bytes
    }
}
