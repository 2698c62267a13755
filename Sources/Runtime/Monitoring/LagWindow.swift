import PatinaProtocol

/// A sliding histogram of replication lag: how long other nodes' transactions took to arrive, over the last two minutes.
///
/// It has slots of 20 seconds, of which the oldest is dropped as time passes. There are eight buckets per power of two, so a percentile is
/// at most 12.5 % too high. Its memory is fixed.
struct LagWindow {
    /// The length of the window.
    static let length = Duration.seconds(120)
    private static let slotLength = Duration.seconds(20)
    private static let slotCount = 7
    /// Microseconds up to about 2^43 (three months) in eighths of a power of two.
    private static let bucketCount = 8 * 41

    private struct Slot {
        var index: Int64 = -1
        var total = 0
        var counts = [UInt32](repeating: 0, count: LagWindow.bucketCount)
    }

    private var slots = [Slot](repeating: Slot(), count: LagWindow.slotCount)

    /// Records a version that was applied `lag` after its commit. Negative lags, from clock skew, count as zero.
    mutating func record(_ lag: Duration, now: Instant) {
        let index = now.nanoseconds / Self.slotLength.nanoseconds
        let position = Int(index % Int64(Self.slotCount))
        if slots[position].index != index {
            slots[position] = Slot()
            slots[position].index = index
        }
        let bucket = Self.bucket(of: lag)
        slots[position].counts[bucket] &+= 1
        slots[position].total += 1
    }

    /// The 99th percentile; nil if no version arrived within the window.
    func percentile99(now: Instant) -> Duration? { percentile(99, now: now) }

    /// - Parameter percent: 1 to 100.
    func percentile(_ percent: Int, now: Instant) -> Duration? {
        let newest = now.nanoseconds / Self.slotLength.nanoseconds
        let oldest = newest - Int64(Self.slotCount) + 1
        let live = slots.filter { $0.index >= oldest && $0.index <= newest && $0.total > 0 }
        let total = live.reduce(0) { $0 + $1.total }
        guard total > 0 else { return nil }
        let rank = (total * percent + 99) / 100
        var seen = 0
        for bucket in 0..<Self.bucketCount {
            for slot in live { seen += Int(slot.counts[bucket]) }
            if seen >= rank { return .microseconds(Self.upperBound(of: bucket)) }
        }
        preconditionFailure("the buckets of a lag window hold fewer versions than its total")
    }

    /// Buckets 0 to 7 are whole microseconds. Above that there are eight buckets per power of two.
    private static func bucket(of lag: Duration) -> Int {
        let microseconds = UInt64(max(0, lag.nanoseconds)) / 1_000
        guard microseconds >= 8 else { return Int(microseconds) }
        let power = 63 - microseconds.leadingZeroBitCount
        let eighth = Int(microseconds >> (power - 3)) & 7
        return min(8 * (power - 2) + eighth, bucketCount - 1)
    }

    private static func upperBound(of bucket: Int) -> Int64 {
        guard bucket >= 8 else { return Int64(bucket) + 1 }
        let power = bucket / 8 + 2
        return (Int64(8 + bucket % 8) + 1) << (power - 3)
    }
}

extension LagWindow {
    /// The lag of each version that `result` completed, from its chunks' commit timestamp to `wall`, in nanoseconds since 1970. Versions
    /// without a chunk in `chunks` are omitted, as are those whose timestamp is beyond the clock's drift limit.
    static func lags(of chunks: [Chunk], in result: StoreReply, wall: Int64) -> [(actor: ActorID, lag: Duration)] {
        guard case .applied(let changes, _) = result else { return [] }
        var lags: [(actor: ActorID, lag: Duration)] = []
        for change in changes {
            guard case .completed(let actor, let versions) = change else { continue }
            // Count each version once. Its chunks are adjacent.
            var last: UInt64?
            for chunk in chunks where chunk.id.actor == actor && versions.contains(chunk.id.version) && chunk.id.version != last {
                last = chunk.id.version
                let lag = Duration.nanoseconds(wall - chunk.timestamp.unixNanoseconds)
                if lag >= .zero - HybridClock().driftLimit { lags.append((actor, max(lag, .zero))) }
            }
        }
        return lags
    }
}
