import PatinaCore

/// The changes that one commit made to subscribed tables: each row before and after, in order.
///
/// The writer's thread builds it, so the values stay encoded in one byte array until a subscriber needs them.
public struct CommittedChanges: Sendable {
    /// A subscribed table at the time of the commit.
    public struct Table: Hashable, Sendable {
        public var name: String
        /// The non-generated columns, in declared order.
        public var columns: [String]
        /// The positions of the primary key's columns in `columns`, in key order.
        public var key: [Int]

        public init(name: String, columns: [String], key: [Int]) {
            self.name = name
            self.columns = columns
            self.key = key
        }

        public static func == (left: Table, right: Table) -> Bool {
            left.name === right.name && left.columns === right.columns && left.key == right.key
        }
    }

    /// A row that was inserted, changed or deleted.
    public struct Row: Sendable {
        /// Index in `tables`.
        public var table: Int
        /// Nil for a row that was inserted.
        public var before: [Value]?
        /// Nil for a row that was deleted.
        public var after: [Value]?
        /// Always empty, because `before` is exact. It remains for source compatibility.
        public var alternatives: [[Value]] = []
    }

    /// Locates a row's old values, if any, and its new values, if any, in `bytes`.
    struct Entry {
        var table: Int
        var hasBefore: Bool
        var hasAfter: Bool
        var start: Int
    }

    /// The actor and version that made a run of changes.
    public struct Origin: Hashable, Sendable {
        /// The number of changes up to the last one of the version.
        public var end: Int
        public var actor: ActorID
        public var version: UInt64
    }

    /// In ascending order. Changes after the last origin are the store's own, such as retried held values.
    public internal(set) var origins: [Origin] = []
    public internal(set) var tables: [Table] = []
    /// The tables whose rows are missing here, because they were too many or changed before the table had a subscriber.
    public internal(set) var incomplete: [String] = []
    /// Tables, columns or indexes may have changed, and rows with them.
    public internal(set) var changesSchema = false
    var entries: [Entry] = []
    var bytes: [UInt8] = []

    public init() {}

    public var isEmpty: Bool { entries.isEmpty && incomplete.isEmpty && !changesSchema }
    public var rowCount: Int { entries.count }
    /// The approximate memory use of the rows.
    var size: Int { bytes.count + entries.count * MemoryLayout<Entry>.size }

    /// A copy without the given entries.
    ///
    /// - Parameter ranges: disjoint, in ascending order.
    func without(_ ranges: [Range<Int>]) -> CommittedChanges {
        var kept = self
        (kept.entries, kept.bytes, kept.origins) = ([], [], [])
        var origins = origins[...]
        var (next, removed) = (0, 0)
        for range in ranges + [entries.count..<entries.count] {
            while let origin = origins.first, origin.end <= range.lowerBound {
                kept.origins.append(Origin(end: origin.end - removed, actor: origin.actor, version: origin.version))
                origins.removeFirst()
            }
            if next < range.lowerBound {
                let start = entries[next].start
                let end = range.lowerBound < entries.count ? entries[range.lowerBound].start : bytes.count
                let moved = start - kept.bytes.count
                kept.entries += entries[next..<range.lowerBound].map { entry in
                    var entry = entry
                    entry.start -= moved
                    return entry
                }
                kept.bytes += bytes[start..<end]
            }
            removed += range.count
            next = range.upperBound
        }
        return kept
    }

    /// The rows with their values.
    public func rows() -> [Row] {
        var result: [Row] = []
        result.reserveCapacity(entries.count)
        for entry in entries {
            var reader = ByteReader(bytes[entry.start...])
            let count = tables[entry.table].columns.count
            var row = Row(table: entry.table)
            if entry.hasBefore { row.before = Self.values(count, &reader) }
            if entry.hasAfter { row.after = Self.values(count, &reader) }
            result.append(row)
        }
        return result
    }

    private static func values(_ count: Int, _ reader: inout ByteReader) -> [Value] {
        (0..<count).map { _ in
            do { return try ValueCodec.read(from: &reader) } catch { preconditionFailure("a change that was just encoded can be decoded") }
        }
    }
}
