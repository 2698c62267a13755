import Glibc
import PatinaCore

/// The clocks and tombstones that local versions have changed since the last flush to the clock tables. Entries here take precedence over
/// the tables (`ClockTables`). This saves a small transaction its writes to the clock tables.
///
/// The same data is stored in the versions' rows (`ClockLog`), so the overlay can be rebuilt at any time. Records are kept in one byte
/// array. An entry without a record means that the table's record is deleted.
final class ClockOverlay {
    enum Kind: UInt8 {
        /// A clock record that is found by rowid, one that is found by packed key, a tombstone.
        case rowidClock, keyClock, tombstone
    }

    struct Entry {
        /// The table's id.
        let table: Int64
        let kind: Kind
        /// Set for a `rowidClock`, otherwise 0.
        let rowid: Int64
        /// For the other kinds, the range of the packed key in `bytes`.
        let key: Range<Int>
        fileprivate let hash: UInt64
        /// Where the record is in `bytes`; empty when it was dropped.
        fileprivate(set) var record: Range<Int>
        /// Row id of the version that changed it last.
        fileprivate(set) var version: Int64
    }

    enum Finding {
        /// The overlay has no entry, so the table decides.
        case unknown
        case dropped
        /// Where the record is in `bytes`.
        case record(Range<Int>)
    }

    // The next properties are read for every row, only by the store's thread and never during a mutation. Exclusivity checks would double
    // the cost.
    @exclusivity(unchecked) private(set) var entries: [Entry] = []
    @exclusivity(unchecked) private(set) var bytes: [UInt8] = []
    @exclusivity(unchecked) private var index = RowIndex()
    /// The rowid of the newest version whose clocks are in the tables, and of the newest version in the overlay.
    @exclusivity(unchecked) private(set) var flushed: Int64 = 0
    @exclusivity(unchecked) private(set) var last: Int64 = 0
    /// Versions whose `ClockLog` is large enough to be worth deleting after the flush.
    private(set) var largeLogs: [Int64] = []
    /// Counts the changes, so that a rollback knows whether the content has to be read again.
    @exclusivity(unchecked) private(set) var changes = 0
    /// Versions without a log.
    @exclusivity(unchecked) private var directVersions: [Int64] = []
    /// The incremental flush that is in progress (`ClockTables.flushStep`).
    @exclusivity(unchecked) var pass: FlushPass?

    /// The weight of a version without a `ClockLog`, which still has to be scanned when the overlay is rebuilt.
    private static let directWeight = 16
    /// The size from which a `ClockLog` occupies overflow pages.
    private static let largeLog = 2_048

    /// The overlay's size: its entries, plus a weight for each version that bypassed it.
    var weight: Int { entries.count + directVersions.count * Self.directWeight }

    // MARK: Reading

    func clock(_ table: Table, rowid: Int64, _ key: UnsafeRawBufferPointer, hash: UInt64?) -> Finding {
        if entries.isEmpty { return .unknown }
        guard table.keying == .packedKey else { return find(table.id, rowid: rowid) }
        return find(table.id, .keyClock, key, hash ?? keyHash(key))
    }

    func tombstone(_ table: Table, _ key: UnsafeRawBufferPointer, hash: UInt64?) -> Finding {
        entries.isEmpty ? .unknown : find(table.id, .tombstone, key, hash ?? keyHash(key))
    }

    private func find(_ table: Int64, rowid: Int64) -> Finding {
        let hash = Self.hash(table, rowid)
        return finding(index.find(hash) { entries[$0].kind == .rowidClock && entries[$0].rowid == rowid && entries[$0].table == table })
    }

    private func find(_ table: Int64, _ kind: Kind, _ key: UnsafeRawBufferPointer, _ keyHash: UInt64) -> Finding {
        finding(position(table, kind, key, Self.hash(table, kind, keyHash)))
    }

    private func finding(_ position: Int?) -> Finding {
        guard let position else { return .unknown }
        let record = entries[position].record
        return record.isEmpty ? .dropped : .record(record)
    }

    private func position(_ table: Int64, _ kind: Kind, _ key: UnsafeRawBufferPointer, _ hash: UInt64) -> Int? {
        index.find(hash) { candidate in
            let entry = entries[candidate]
            guard entry.kind == kind, entry.table == table, entry.key.count == key.count else { return false }
            guard let wanted = key.baseAddress else { return true }
            return bytes.withUnsafeBytes { all in all.baseAddress.map { memcmp($0 + entry.key.lowerBound, wanted, key.count) == 0 } ?? false
            }
        }
    }

    private static func hash(_ table: Int64, _ rowid: Int64) -> UInt64 {
        let mixed = (UInt64(bitPattern: rowid) ^ UInt64(bitPattern: table) << 48) &* 0x9E37_79B9_7F4A_7C15
        return mixed ^ mixed >> 32
    }

    private static func hash(_ table: Int64, _ kind: Kind, _ keyHash: UInt64) -> UInt64 {
        keyHash &+ (UInt64(bitPattern: table) << 2 | UInt64(kind.rawValue)) &* 0x9E37_79B9_7F4A_7C15
    }

    // MARK: Changing

    /// Sets or, with an empty record, drops a clock that is found by rowid.
    func set(_ table: Int64, rowid: Int64, _ record: UnsafeRawBufferPointer, of version: Int64) {
        let hash = Self.hash(table, rowid)
        let known = index.find(hash) { entries[$0].kind == .rowidClock && entries[$0].rowid == rowid && entries[$0].table == table }
        let range = append(record)
        if let known {
            entries[known].record = range
            entries[known].version = version
        } else {
            insert(Entry(table: table, kind: .rowidClock, rowid: rowid, key: 0..<0, hash: hash, record: range, version: version))
        }
    }

    /// Sets or drops a clock that is found by key, or a tombstone.
    func set(_ table: Int64, _ kind: Kind, _ key: UnsafeRawBufferPointer, _ record: UnsafeRawBufferPointer, of version: Int64) {
        let hash = Self.hash(table, kind, keyHash(key))
        let known = position(table, kind, key, hash)
        let range = append(record)
        if let known {
            entries[known].record = range
            entries[known].version = version
        } else {
            insert(Entry(table: table, kind: kind, rowid: 0, key: append(key), hash: hash, record: range, version: version))
        }
    }

    private func append(_ content: UnsafeRawBufferPointer) -> Range<Int> {
        let start = bytes.count
        if !content.isEmpty { bytes.append(contentsOf: content) }
        return start..<bytes.count
    }

    private func insert(_ entry: Entry) {
        entries.append(entry)
        index.insert(entry.hash, entries.count - 1)
    }

    /// Records that a version's `ClockLog`, if any, has been applied.
    func took(_ id: Int64, logBytes: Int?) {
        changes += 1
        last = max(last, id)
        guard let logBytes else {
            directVersions.append(id)
            return
        }
        if logBytes > Self.largeLog { largeLogs.append(id) }
    }

    /// Everything up to the version `id` is in the tables.
    func restart(at id: Int64) {
        changes += 1
        entries.removeAll(keepingCapacity: entries.count < 32_768)
        bytes.removeAll(keepingCapacity: bytes.count < 2 << 20)
        index = RowIndex()
        largeLogs.removeAll()
        directVersions.removeAll(keepingCapacity: true)
        pass = nil
        flushed = id
        last = id
    }

    /// Everything up to the version `id` is in the tables; what later versions changed stays.
    func retire(through id: Int64) {
        let (old, oldBytes, newest) = (entries, bytes, last)
        let rest = (direct: directVersions.filter { $0 > id }, large: largeLogs.filter { $0 > id })
        restart(at: id)
        for entry in old where entry.version > id {
            let key = oldBytes[entry.key].withUnsafeBytes { append($0) }
            let record = oldBytes[entry.record].withUnsafeBytes { append($0) }
            insert(
                Entry(
                    table: entry.table, kind: entry.kind, rowid: entry.rowid, key: key, hash: entry.hash, record: record,
                    version: entry.version))
        }
        (directVersions, largeLogs) = rest
        last = newest
    }

    /// Records a write to the tables ahead of `flushed`, so that a rollback restarts the pass.
    func noteStep() { changes += 1 }

    // MARK: Ordering and comparison

    /// The entries in the order of the tables' pages.
    func sortedPositions() -> [Int] {
        bytes.withUnsafeBytes { all in
            var places = entries.indices.map { (table: entries[$0].table, start: Self.start(of: entries[$0], all), position: $0) }
            places.sort { left, right in
                if left.table != right.table { return left.table < right.table }
                if left.start != right.start { return left.start < right.start }
                let (a, b) = (entries[left.position], entries[right.position])
                return a.kind == .rowidClock ? a.rowid < b.rowid : Self.precedes(all, a.key, b.key)
            }
            return places.map(\.position)
        }
    }

    /// A sort prefix that decides most comparisons: the entry's kind, then the first 62 bits of its key.
    private static func start(of entry: Entry, _ all: UnsafeRawBufferPointer) -> UInt64 {
        var bits = UInt64(bitPattern: entry.rowid) ^ 1 << 63
        if entry.kind != .rowidClock {
            for offset in 0..<8 { bits = bits << 8 | (offset < entry.key.count ? UInt64(all[entry.key.lowerBound + offset]) : 0) }
        }
        return UInt64(entry.kind.rawValue) << 62 | bits >> 2
    }

    private static func precedes(_ all: UnsafeRawBufferPointer, _ left: Range<Int>, _ right: Range<Int>) -> Bool {
        guard let base = all.baseAddress else { return false }
        let order = memcmp(base + left.lowerBound, base + right.lowerBound, min(left.count, right.count))
        return order != 0 ? order < 0 : left.count < right.count
    }

    /// Compares the content, regardless of the order of insertion.
    func isEqual(to other: ClockOverlay) -> Bool {
        guard entries.count == other.entries.count, flushed == other.flushed else { return false }
        return zip(sortedPositions(), other.sortedPositions()).allSatisfy { mine, theirs in
            let (left, right) = (entries[mine], other.entries[theirs])
            return left.table == right.table && left.kind == right.kind && left.rowid == right.rowid
                && bytes[left.key] == other.bytes[right.key]
                && bytes[left.record] == other.bytes[right.record]
        }
    }
}

/// The progress of an incremental flush. It covers the entries that the overlay had at its start, in the order of the tables' pages.
struct FlushPass {
    /// Positions of the entries.
    let positions: [Int]
    /// How many of them are in the tables.
    var done = 0
    /// Row id of the newest version at the beginning.
    let end: Int64
}
