import PatinaCore
import PatinaHost

/// What a read or a blocking query of the key-value store covers.
package enum KeyValueTopic: Hashable, Sendable {
    case key([UInt8])
    case prefix([UInt8])
}

/// One state of a key in `KeyValueIndex`.
package final class KeyValueEntry: Sendable {
    package let key: [UInt8]
    /// Nil if the value did not fit into memory, and must be read from the table.
    package let cell: KeyValueCell?
    package let createIndex: UInt64
    package let modifyIndex: UInt64
    /// The hash of the cell, or nil if the key is deleted.
    fileprivate let digest: Int?

    fileprivate init(key: [UInt8], cell: KeyValueCell?, digest: Int?, createIndex: UInt64, modifyIndex: UInt64) {
        (self.key, self.cell, self.digest, self.createIndex, self.modifyIndex) = (key, cell, digest, createIndex, modifyIndex)
    }

    /// Whether this is the entry's cell, even if that is not in memory.
    func holds(_ cell: KeyValueCell) -> Bool { digest == KeyValueIndex.digest(of: cell) }
}

/// The existing keys of a topic in byte order, and the index of the topic's last change.
package struct KeyValueListing: Sendable {
    package let entries: [KeyValueEntry]
    package let index: UInt64
}

/// The keys of the key-value store in memory, with the indexes that blocking queries compare, and as many values as fit.
struct KeyValueIndex: Sendable {
    struct Limits: Sendable {
        /// The memory for values.
        var valueBytes: Int
        /// The memory for keys from which the API refuses new ones. Other hosts and SQL may add as much again before `isOverflowing`.
        var keyBytes = 64 << 20
        /// Deleted keys are remembered so that only their own topics get a new index. Beyond this number all are forgotten.
        var deletedKeys = 10_000
    }

    /// The memory of an entry beyond its key and value.
    private static let entryBytes = 160

    private let limits: Limits
    /// Sorted by key, including deleted keys.
    private var entries: [KeyValueEntry] = []
    /// The index of topics without an entry. It is at least that of every forgotten change.
    private var floor: UInt64
    /// The index that changes get.
    private var current: UInt64
    private var (keyBytes, valueBytes, deletedKeys) = (0, 0, 0)

    init(_ limits: Limits, index: UInt64) {
        self.limits = limits
        (floor, current) = (index, index)
    }

    var isFull: Bool { keyBytes >= limits.keyBytes }
    var isOverflowing: Bool { keyBytes > 2 * limits.keyBytes }
    var keys: [[UInt8]] { entries.map(\.key) }

    // MARK: Reading

    func listing(of topic: KeyValueTopic) -> KeyValueListing {
        let found = entries[range(of: topic)]
        return KeyValueListing(entries: found.filter { $0.digest != nil }, index: index(of: topic, found))
    }

    func index(of topic: KeyValueTopic) -> UInt64 { index(of: topic, entries[range(of: topic)]) }

    private func index(of topic: KeyValueTopic, _ found: ArraySlice<KeyValueEntry>) -> UInt64 {
        // Clients wait with a key's `ModifyIndex`, so that must be the index of its topic.
        if case .key = topic, let entry = found.first { return entry.modifyIndex }
        return found.reduce(floor) { max($0, $1.modifyIndex) }
    }

    private func range(of topic: KeyValueTopic) -> Range<Int> {
        switch topic {
        case .key(let key):
            let start = position(of: key)
            return start..<(start < entries.count && entries[start].key == key ? start + 1 : start)
        case .prefix(let prefix):
            let start = position(of: prefix)
            return start..<entries[start...].partitioningIndex { !$0.key.starts(with: prefix) }
        }
    }

    private func position(of key: [UInt8]) -> Int { entries.partitioningIndex { !$0.key.lexicographicallyPrecedes(key) } }

    // MARK: Changing

    /// Takes a new index for the changes that follow.
    mutating func advance() { current += 1 }

    /// Stores a key's cell, or its deletion. Returns false if that changes nothing.
    mutating func set(_ key: [UInt8], to cell: KeyValueCell?) -> Bool {
        let place = range(of: .key(key))
        let old = entries[place].first
        let digest = cell.map(Self.digest)
        guard digest != old?.digest else { return false }
        if let old { count(old, -1) }
        let fits = valueBytes + (cell?.value.count ?? 0) <= limits.valueBytes
        let new = KeyValueEntry(
            key: key, cell: fits ? cell : nil, digest: digest, createIndex: old?.digest == nil ? current : old?.createIndex ?? current,
            modifyIndex: current)
        count(new, 1)
        entries.replaceSubrange(place, with: CollectionOfOne(new))
        return true
    }

    /// Call after a batch of changes.
    mutating func forgetDeletedKeysIfMany() {
        guard deletedKeys > limits.deletedKeys || deletedKeys > 0 && isFull else { return }
        for entry in entries where entry.digest == nil { count(entry, -1) }
        entries.removeAll { $0.digest == nil }
        floor = current
    }

    /// Forgets all keys, and gives every topic a new index.
    mutating func removeAll() {
        (entries, keyBytes, valueBytes, deletedKeys) = ([], 0, 0, 0)
        floor = current
    }

    private mutating func count(_ entry: KeyValueEntry, _ sign: Int) {
        keyBytes += sign * (entry.key.count + Self.entryBytes)
        valueBytes += sign * (entry.cell?.value.count ?? 0)
        if entry.digest == nil { deletedKeys += sign }
    }

    fileprivate static func digest(of cell: KeyValueCell) -> Int {
        var hasher = Hasher()
        hasher.combine(cell.flags)
        cell.value.withUnsafeBytes { hasher.combine(bytes: $0) }
        return hasher.finalize()
    }
}
