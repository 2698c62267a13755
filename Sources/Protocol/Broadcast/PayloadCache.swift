/// The chunks that passed through lately, to answer grafts. Bounded in chunks, bytes and time; the oldest goes first.
///
/// Being in the cache also means having been passed on: a copy that comes again is offered to the store again if it has to
/// be, but it is not forwarded again. So a chunk that no store accepts does not go round in circles.
///
/// Under load it is full at every node of a simulation. So each chunk stands in it once, in a ring, and an index leads there.
struct PayloadCache: Sendable {
    struct Entry: Hashable, Sendable {
        fileprivate let id: ChunkID
        let bytes: ArraySlice<UInt8>
        fileprivate let inserted: Instant
        /// `ChunkRoute.mark` of the last duty in each tree.
        fileprivate var duties = SIMD2<UInt32>.zero
        /// Links that the chunk had travelled when it came; 0 for our own.
        let hops: UInt32
        /// False for a chunk that came by graft, or went down the regional trees alone: a late eager copy is still pushed on, once.
        var isPushed: Bool

        fileprivate var payload: Payload { Payload(id: id, bytes: bytes, hops: UInt64(hops)) }
    }

    private struct Slot: Sendable {
        /// Of the chunk's name; 0 in a slot that is free.
        var tag: UInt32 = 0
        var place: UInt32 = 0
    }

    private let chunkLimit: Int
    private let byteLimit: Int
    var lifetime: Duration
    /// Has a power of two of places, or none; `count` are taken from `oldest` on.
    private var ring: [Entry?] = []
    private var oldest = 0
    /// Twice as many, found by tag with linear probing.
    private var slots: [Slot] = []
    private(set) var count = 0
    private(set) var bytes = 0

    init(chunkLimit: Int, byteLimit: Int, lifetime: Duration) {
        self.chunkLimit = chunkLimit
        self.byteLimit = byteLimit
        self.lifetime = lifetime
    }

    subscript(id: ChunkID) -> Entry? { place(of: id).flatMap { ring[$0] } }

    func contains(_ id: ChunkID) -> Bool { place(of: id) != nil }

    func payload(_ id: ChunkID) -> Payload? { self[id]?.payload }

    /// False when that duty was the last one for the chunk in its tree: whoever hands it over again has missed the receipt.
    mutating func markDone(_ id: ChunkID, _ mark: UInt32, in tree: ChunkRoute.Tree) -> Bool {
        guard let place = place(of: id) else { return true }
        defer { ring[place]?.duties[Int(tree.rawValue)] = mark }
        return ring[place]?.duties[Int(tree.rawValue)] != mark
    }

    mutating func markPushed(_ id: ChunkID) { if let place = place(of: id) { ring[place]?.isPushed = true } }

    /// Returns how many chunks had to go before their time to make room.
    mutating func insert(_ id: ChunkID, bytes slice: ArraySlice<UInt8>, hops: UInt64, isPushed: Bool, now: Instant) -> Int {
        guard !contains(id) else { return 0 }
        while count > 0, let inserted = ring[oldest]?.inserted, now - inserted > lifetime { removeFirst() }
        guard slice.count <= byteLimit, chunkLimit > 0 else { return 1 }
        var evicted = 0
        while count >= chunkLimit || bytes + slice.count > byteLimit {
            removeFirst()
            evicted += 1
        }
        if count == ring.count { grow() }
        append(Entry(id: id, bytes: slice, inserted: now, hops: UInt32(clamping: hops), isPushed: isPushed))
        bytes += slice.count
        return evicted
    }

    /// The newest chunks that came since some moment.
    func names(since start: Instant, limit: Int) -> [ChunkID] { newest(max(0, limit)).filter { $0.inserted >= start }.map(\.id) }

    /// The chunks of one actor that were pushed since some moment, the oldest first.
    func pushed(of actor: ActorID, since start: Instant) -> [Payload] {
        newest(count).filter { $0.id.actor == actor && $0.isPushed && $0.inserted >= start }.map(\.payload)
    }

    /// Lets the oldest chunk go; false when there is none.
    mutating func dropOldest() -> Bool {
        guard count > 0 else { return false }
        removeFirst()
        return true
    }

    func checkInvariants() {
        precondition(count <= chunkLimit && bytes <= byteLimit, "the cache is within its bounds")
        precondition(count == 0 || ring[oldest].flatMap { place(of: $0.id) } == oldest, "the index leads to the oldest chunk")
    }

    // MARK: The ring and its index

    /// The oldest of them first.
    private func newest(_ wanted: Int) -> [Entry] { (max(0, count - wanted)..<count).compactMap { ring[(oldest + $0) & (ring.count - 1)] } }

    private static func tag(of id: ChunkID) -> UInt32 { UInt32(truncatingIfNeeded: id.digest) | 1 << 31 }

    private func place(of id: ChunkID) -> Int? {
        guard count > 0 else { return nil }
        let (tag, mask) = (Self.tag(of: id), slots.count - 1)
        var index = Int(tag) & mask
        while slots[index].tag != 0 {
            if slots[index].tag == tag, ring[Int(slots[index].place)]?.id == id { return Int(slots[index].place) }
            index = (index + 1) & mask
        }
        return nil
    }

    private mutating func append(_ entry: Entry) {
        let (place, tag, mask) = ((oldest + count) & (ring.count - 1), Self.tag(of: entry.id), slots.count - 1)
        var index = Int(tag) & mask
        while slots[index].tag != 0 { index = (index + 1) & mask }
        slots[index] = Slot(tag: tag, place: UInt32(place))
        ring[place] = entry
        count += 1
    }

    private mutating func grow() {
        let entries = newest(count)
        ring = Array(repeating: nil, count: max(8, 2 * ring.count))
        slots = Array(repeating: Slot(), count: 2 * ring.count)
        (oldest, count) = (0, 0)
        for entry in entries { append(entry) }
    }

    private mutating func removeFirst() {
        guard let entry = ring[oldest].take() else { preconditionFailure("a cache that is over its bound holds something") }
        let (tag, mask) = (Self.tag(of: entry.id), slots.count - 1)
        var hole = Int(tag) & mask
        while slots[hole].tag != tag || slots[hole].place != oldest { hole = (hole + 1) & mask }
        // Those behind it that would be looked for across the hole move into it.
        var next = (hole + 1) & mask
        while slots[next].tag != 0 {
            if (next - Int(slots[next].tag)) & mask >= (next - hole) & mask {
                slots[hole] = slots[next]
                hole = next
            }
            next = (next + 1) & mask
        }
        slots[hole] = Slot()
        oldest = (oldest + 1) & (ring.count - 1)
        count -= 1
        bytes -= entry.bytes.count
    }
}
