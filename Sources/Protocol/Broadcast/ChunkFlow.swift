/// How much the cluster writes. Every node gets all of it, so all come to about the same opinion without a word.
struct ChunkFlow: Sendable {
    private static let window = Duration.milliseconds(250)
    /// 400 chunks a second, and 1 MiB.
    private static let denseChunks = 100
    private static let denseBytes = 256 * 1_024

    private var windowEnd = Instant.zero
    private var chunks = 0
    private var bytes = 0
    private var wasDense = false

    /// Chunks are so many that their messages cost more than their bytes, and so few bytes that one member can pass all of them on.
    func isDense(now: Instant) -> Bool { wasDense && bytes <= Self.denseBytes && now < windowEnd + Self.window }

    /// A chunk has come that was not known.
    mutating func note(bytes size: Int, now: Instant) {
        if now >= windowEnd {
            wasDense = chunks >= Self.denseChunks && bytes <= Self.denseBytes && now < windowEnd + Self.window
            (windowEnd, chunks, bytes) = (now + Self.window, 0, 0)
        }
        chunks += 1
        bytes += size
    }
}
