import PatinaCore

/// A priority queue of items by deadline: a binary heap that keeps insertion order among equal deadlines.
public struct DeadlineHeap<Item> {
    private struct Entry {
        var deadline: Instant
        var order: UInt64
        var item: Item

        static func < (left: Entry, right: Entry) -> Bool {
            (left.deadline, left.order) < (right.deadline, right.order)
        }
    }

    /// The earliest deadline; nil if the heap is empty. It is stored because computing it from another module would look up generic
    /// metadata each time.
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

    /// Removes every item for which `isGone` returns true.
    mutating func removeAll(where isGone: (Item) -> Bool) {
        let kept = entries.filter { !isGone($0.item) }
        // A sorted array is a valid heap.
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
