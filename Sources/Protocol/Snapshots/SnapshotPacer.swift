/// Flow control for producing a snapshot: decides how far the store may run ahead of the receiver, and which bytes it may discard
/// (`Sources/Store/storage-format.md`).
///
/// A snapshot that is produced all at once goes to a file, and commits stall while the kernel flushes that file. With a single fast
/// receiver, the store therefore works *in step*: it stays one window ahead and discards what was acknowledged, so the snapshot fits in
/// memory. This keeps the read transaction open for longer, and a second receiver cannot share the snapshot. So the first bytes are always
/// produced at once and kept, and a slow receiver ends the pacing.
struct SnapshotPacer: Sendable {
    /// This many bytes are produced immediately, and kept for a second receiver until the first has all of them.
    private let shared: UInt64
    private let begunAt: Instant
    private var isInStep = true
    /// The number of bytes sent, and the number that should be ready for the next pieces.
    private var sent: UInt64 = 0
    private var wanted: UInt64
    /// The offset of the first byte that the store still has.
    private(set) var kept: UInt64 = 0

    /// - Parameters:
    ///   - copyBytes: as in `SyncConfiguration`.
    ///   - pieceBytes: the piece size that the first receiver requested.
    init(copyBytes: Int, pieceBytes: Int, now: Instant) {
        shared = min(UInt64(copyBytes), SnapshotLimits.sharedBytes / SnapshotLimits.sharedFactor) * SnapshotLimits.sharedFactor
        (begunAt, wanted) = (now, max(shared, UInt64(SnapshotLimits.window * pieceBytes)))
    }

    /// Whether more should be produced of a snapshot that has this size.
    func wantsMore(than bytes: UInt64) -> Bool { !isInStep || bytes < wanted }

    /// Stops working in step: the rest is produced without waiting, and nothing more is discarded.
    mutating func hurry() { isInStep = false }

    /// Called before the next piece of a transfer is read.
    mutating func follow(_ transfer: SnapshotProgress) {
        let piece = UInt64(transfer.pieceBytes)
        sent = max(sent, transfer.offset + piece)
        wanted = max(wanted, sent + UInt64(SnapshotLimits.window) * piece)
        // After a broken session, the receiver resumes somewhere after the last piece that it acknowledged.
        let written = transfer.offset - min(transfer.offset, UInt64(SnapshotLimits.window - transfer.credit) * piece)
        if isInStep, written >= shared { kept = max(kept, written) }
    }

    /// Stops waiting for a receiver that is too slow or has stopped. The store reports a long WAL only while it is producing the snapshot,
    /// so it cannot be relied on for this.
    ///
    /// - Parameter usedAt: when the last piece was sent.
    mutating func tend(usedAt: Instant, now: Instant) {
        let isSlow = now - begunAt > SnapshotLimits.headStart + .seconds(sent / SnapshotLimits.leastPace)
        if isSlow || now - usedAt > SnapshotLimits.headStart { hurry() }
    }
}
