/// Caches recently forwarded chunks to answer grafts. It is limited by count, size and age, and evicts the oldest chunk first.
///
/// A cached chunk also counts as forwarded. A duplicate is offered to the store again if necessary, but is not forwarded again, so a chunk
/// that every store refuses does not circulate forever.
///
/// Under load the cache is full at every node of a simulation, so it is compact: each chunk is stored once in a ring buffer, with a hash
/// index.
struct PayloadCache: Sendable {
    struct Entry: Hashable, Sendable {
        fileprivate let id: ChunkID
        let bytes: ArraySlice<UInt8>
        fileprivate let inserted: Instant
        /// The `ChunkRoute.mark` of the last assignment in each tree.
        fileprivate var assignments = SIMD2<UInt32>.zero
        /// The chunk's hop count on arrival; 0 for this node's own.
        let hops: UInt32
        /// False if the chunk came by graft or only through the regional trees. A late eager copy is then still pushed on, once.
        var isPushed: Bool

        fileprivate var payload: Payload { Payload(id: id, bytes: bytes, hops: UInt64(hops)) }
    }

    private struct Slot: Sendable {
        /// A hash of the chunk ID; 0 in a free slot.
        var tag: UInt32 = 0
        var place: UInt32 = 0
    }

    private let chunkLimit: Int
    private let byteLimit: Int
    var lifetime: Duration
    /// The ring buffer. Its size is zero or a power of two. `count` entries are in use, starting at `oldest`.
    private var ring: [Entry?] = []
    private var oldest = 0
    /// The index: twice the size of the ring, with linear probing.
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

    /// Records an assignment for a chunk. Returns false if it repeats the last one in its tree, because the sender missed the
    /// acknowledgement.
    mutating func markDone(_ id: ChunkID, _ mark: UInt32, in tree: ChunkRoute.Tree) -> Bool {
        guard let place = place(of: id) else { return true }
        defer { ring[place]?.assignments[Int(tree.rawValue)] = mark }
        return ring[place]?.assignments[Int(tree.rawValue)] != mark
    }

    mutating func markPushed(_ id: ChunkID) { if let place = place(of: id) { ring[place]?.isPushed = true } }

    /// Returns the number of chunks that were evicted before their lifetime ended.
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

    /// The IDs of the newest chunks inserted since `start`.
    func names(since start: Instant, limit: Int) -> [ChunkID] { newest(max(0, limit)).filter { $0.inserted >= start }.map(\.id) }

    /// The chunks of one actor that were pushed since `start`, oldest first.
    func pushed(of actor: ActorID, since start: Instant) -> [Payload] {
        newest(count).filter { $0.id.actor == actor && $0.isPushed && $0.inserted >= start }.map(\.payload)
    }

    /// Evicts the oldest chunk. Returns false if the cache is empty.
    mutating func dropOldest() -> Bool {
        guard count > 0 else { return false }
        removeFirst()
        return true
    }

    func checkInvariants() {
        precondition(count <= chunkLimit && bytes <= byteLimit, "the cache exceeds its limits")
        precondition(count == 0 || ring[oldest].flatMap { place(of: $0.id) } == oldest, "the index must find the oldest chunk")
    }

    // MARK: The ring and its index

    /// The newest `wanted` entries, oldest first.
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
        guard let entry = ring[oldest].take() else { preconditionFailure("cannot evict from an empty cache") }
        let (tag, mask) = (Self.tag(of: entry.id), slots.count - 1)
        var hole = Int(tag) & mask
        while slots[hole].tag != tag || slots[hole].place != oldest { hole = (hole + 1) & mask }
        // Backward-shift deletion: later slots whose probe sequence crosses the hole move into it.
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
