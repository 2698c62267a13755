/// SWIM's dissemination queue: the members that have an update to gossip, least often sent first.
///
/// The queue holds only indexes into the `MemberTable`; a packet carries the member's state at the time of sending. Among equal counts the
/// newest update goes first. A member is in the queue at most once, and taking updates costs time in proportion to their number.
struct UpdateQueue: Sendable {
    typealias Place = MemberTable.Place

    private struct Item: Sendable {
        let place: Place
        /// Distinguishes the member's current item from stale ones that later updates left behind.
        let token: UInt32
    }

    private struct Pending: Sendable {
        /// 0 if there is no update.
        var token: UInt32 = 0
        /// The update's size in a packet, without attributes.
        var size: UInt16 = 0
        /// How often the update was heard from peers, in units of one transmission.
        var heard: UInt16 = 0
    }

    /// Indexed by place; empty while nothing is pending.
    private var pending: [Pending] = []
    /// Indexed by place: the bytes that attributes add to the update. This is a separate array because the most frequent operation,
    /// `heard`, does not need it.
    private var attributes: [UInt16] = []
    /// Indexed by the number of times that the update has been sent.
    private var buckets: [[Item]] = []
    private var lastToken: UInt32 = 0
    /// The number of items in all buckets, including stale ones.
    private var items = 0
    /// The number of members in the queue.
    private(set) var count = 0
    /// The size of all pending updates, without attributes.
    private(set) var bytes = 0

    init() {}

    var isEmpty: Bool { count == 0 }
    func contains(_ place: Place) -> Bool { Int(place) < pending.count && pending[Int(place)].token != 0 }

    func hasUpdate(sentLessThan times: Int) -> Bool {
        buckets.prefix(times).contains { $0.contains { pending[Int($0.place)].token == $0.token } }
    }

    /// A member whose update is to be sent.
    struct Taken: Hashable, Sendable {
        let place: Place
        /// The packet has space for the member's attributes.
        let hasAttributes: Bool
    }

    /// Queues a new update of `size` bytes, plus `attributes` bytes when those are included.
    mutating func add(_ place: Place, size: Int, attributes: Int = 0) {
        lastToken = lastToken == .max ? 1 : lastToken + 1
        if pending.count <= Int(place) {
            if pending.capacity <= Int(place) { pending.reserveCapacity(Int(place) + max(8, Int(place) / 4)) }
            pending.append(contentsOf: repeatElement(Pending(), count: Int(place) + 1 - pending.count))
            if self.attributes.capacity < pending.count { self.attributes.reserveCapacity(pending.capacity) }
            self.attributes.append(contentsOf: repeatElement(0, count: pending.count - self.attributes.count))
        }
        if pending[Int(place)].token == 0 { count += 1 }
        bytes += size - Int(pending[Int(place)].size)
        pending[Int(place)] = Pending(token: lastToken, size: UInt16(clamping: size))
        self.attributes[Int(place)] = UInt16(clamping: attributes)
        if buckets.isEmpty { buckets.append([]) }
        buckets[0].append(Item(place: place, token: lastToken))
        items += 1
        if items > 2 * count + 64 { compact() }
    }

    /// Changes the size of the attributes of a member's pending update, if it has one.
    mutating func resize(_ place: Place, attributes: Int) {
        if contains(place) { self.attributes[Int(place)] = UInt16(clamping: attributes) }
    }

    /// Records that a peer sent the same update. That peer got it without this node and is spreading it too, so it counts as `weight`
    /// transmissions. This is feedback with a counter (Demers et al., "Epidemic Algorithms", 1987, section 1.4).
    mutating func heard(_ place: Place, weight: Int) {
        guard contains(place) else { return }
        pending[Int(place)].heard = UInt16(clamping: Int(pending[Int(place)].heard) + weight)
    }

    mutating func remove(_ place: Place) {
        if contains(place) { finish(place) }
        if count == 0 { removeAll() }
    }

    /// Drops all updates and releases the memory.
    mutating func removeAll() {
        pending = []
        attributes = []
        buckets = []
        items = 0
        count = 0
        bytes = 0
    }

    /// Takes updates that fit in `capacity` bytes and counts one transmission for each. An update is dropped after `limit` transmissions,
    /// and its first `withAttributes` transmissions include the attributes.
    mutating func take(bytes capacity: Int, limit: Int, withAttributes: Int = 0) -> [Taken] {
        var taken: [Taken] = []
        var rest = capacity
        // Taken items move to the next bucket only after that bucket has been visited, so that none is taken twice.
        var risen: [Item] = []
        var sent = 0
        var isFull = false
        while sent < buckets.count, !isFull {
            var rising: [Item] = []
            while let item = buckets[sent].popLast() {
                let update = pending[Int(item.place)]
                guard update.token == item.token else {
                    items -= 1
                    continue
                }
                guard sent + Int(update.heard) < limit else {
                    items -= 1
                    finish(item.place)
                    continue
                }
                let added = sent < withAttributes ? Int(attributes[Int(item.place)]) : 0
                let size = Int(update.size) + added
                guard size <= rest else {
                    buckets[sent].append(item)
                    isFull = true
                    break
                }
                rest -= size
                taken.append(Taken(place: item.place, hasAttributes: added > 0))
                if sent + Int(update.heard) + 1 >= limit {
                    items -= 1
                    finish(item.place)
                } else {
                    rising.append(item)
                }
            }
            // Reversed, so that the newest is taken first from the next bucket too.
            buckets[sent].append(contentsOf: risen.reversed())
            risen = rising
            sent += 1
        }
        if !risen.isEmpty {
            if sent == buckets.count { buckets.append([]) }
            buckets[sent].append(contentsOf: risen.reversed())
        }
        if count == 0 { removeAll() }
        return taken
    }

    private mutating func finish(_ place: Place) {
        count -= 1
        bytes -= Int(pending[Int(place)].size)
        pending[Int(place)] = Pending()
    }

    /// Drops the stale items, so that a member that changes constantly does not fill the queue.
    private mutating func compact() {
        items = 0
        for index in buckets.indices {
            buckets[index].removeAll { pending[Int($0.place)].token != $0.token }
            items += buckets[index].count
        }
    }
}
