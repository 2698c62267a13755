import PatinaCore

/// Things that are due at a time: a binary heap ordered by time, and by order of arrival among equal times.
public struct DeadlineHeap<Item> {
    private struct Entry {
        var deadline: Instant
        var order: UInt64
        var item: Item

        static func < (left: Entry, right: Entry) -> Bool {
            (left.deadline, left.order) < (right.deadline, right.order)
        }
    }

    /// The earliest deadline; nil when there is none. Stored, because other modules would look up the types of the entries each time.
    public private(set) var earliest: Instant?
    private var entries: [Entry] = []
    private var nextOrder: UInt64 = 0

    public init() {}

    public var count: Int { entries.count }

    public mutating func insert(_ item: Item, at deadline: Instant) {
        entries.append(Entry(deadline: deadline, order: nextOrder, item: item))
        nextOrder += 1
        var child = entries.count - 1
        while child > 0 {
            let parent = (child - 1) / 2
            guard entries[child] < entries[parent] else { break }
            entries.swapAt(child, parent)
            child = parent
        }
        earliest = entries[0].deadline
    }

    /// Takes the earliest item out if its deadline is not after `now`.
    public mutating func popDue(now: Instant) -> Item? {
        guard let due = earliest, due <= now else { return nil }
        let item = entries[0].item
        let last = entries.removeLast()
        if !entries.isEmpty {
            entries[0] = last
            sink()
        }
        earliest = entries.first?.deadline
        return item
    }

    public mutating func removeAll() { (entries, earliest) = ([], nil) }

    /// Removes every item of which `isGone` says so.
    mutating func removeAll(where isGone: (Item) -> Bool) {
        let kept = entries.filter { !isGone($0.item) }
        // In ascending order, which is a heap.
        entries = kept.sorted(by: <)
        earliest = entries.first?.deadline
    }

    private mutating func sink() {
        var parent = 0
        while true {
            var smallest = parent
            for child in [2 * parent + 1, 2 * parent + 2] where child < entries.count && entries[child] < entries[smallest] {
                smallest = child
            }
            if smallest == parent { return }
            entries.swapAt(parent, smallest)
            parent = smallest
        }
    }
}
