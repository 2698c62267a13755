/// How far a copy is made ahead of its taker, and what is kept of it (`docs/internals/snapshot-transfer.md`).
///
/// A copy that is made at once lies in a file, and commits wait while the system writes that to the disk. So one that has a single, fast
/// taker is made *in step* with it: a window ahead, and forgotten behind, which fits in memory. That holds the snapshot for longer and lets
/// nobody share it, so it is not done to the first bytes, nor for a slow taker.
struct CopyPace: Sendable {
    /// So many bytes are made at once, and kept for a second taker until the first one has them all.
    private let shared: UInt64
    private let begunAt: Instant
    private var isInStep = true
    /// How much was sent, and how much should be there for the next pieces.
    private var sent: UInt64 = 0
    private var wanted: UInt64
    /// The first byte that the store still has.
    private(set) var kept: UInt64 = 0

    /// - Parameters:
    ///   - copyBytes: as in `SyncConfiguration`.
    ///   - pieceBytes: as the first taker wants them.
    init(copyBytes: Int, pieceBytes: Int, now: Instant) {
        shared = min(UInt64(copyBytes), CopyLimits.sharedBytes / CopyLimits.sharedFactor) * CopyLimits.sharedFactor
        (begunAt, wanted) = (now, max(shared, UInt64(CopyLimits.window * pieceBytes)))
    }

    /// Whether more should be made of a copy that has so many bytes.
    func wantsMore(than bytes: UInt64) -> Bool { !isInStep || bytes < wanted }

    /// From now on making waits for nobody, and nothing more is forgotten.
    mutating func hurry() { isInStep = false }

    /// The next piece of a transfer is about to be read.
    mutating func follow(_ transfer: CopyTransfer) {
        let piece = UInt64(transfer.pieceBytes)
        sent = max(sent, transfer.offset + piece)
        wanted = max(wanted, sent + UInt64(CopyLimits.window) * piece)
        // After a break the taker goes on somewhere behind the last piece that it has thanked for.
        let written = transfer.offset - min(transfer.offset, UInt64(CopyLimits.window - transfer.credit) * piece)
        if isInStep, written >= shared { kept = max(kept, written) }
    }

    /// Stops waiting for a taker that is too slow, or has stopped: the store tells of a long log only while it makes the copy.
    ///
    /// - Parameter usedAt: when a piece was sent last.
    mutating func tend(usedAt: Instant, now: Instant) {
        let isSlow = now - begunAt > CopyLimits.headStart + .seconds(sent / CopyLimits.leastPace)
        if isSlow || now - usedAt > CopyLimits.headStart { hurry() }
    }
}
