import PatinaCore

/// What a commit changed in the tables that somebody follows: each row before and after, in the order in which it happened.
///
/// Put together by the thread that writes, so the values stay in one array of bytes until somebody wants them.
public struct CommittedChanges: Sendable {
    /// A followed table, as it was when the commit was made.
    public struct Table: Hashable, Sendable {
        public var name: String
        /// The columns that rows have values of: all but generated ones, in the order of declaration.
        public var columns: [String]
        /// Where the primary key's columns are among these, in the key's order.
        public var key: [Int]

        public init(name: String, columns: [String], key: [Int]) {
            self.name = name
            self.columns = columns
            self.key = key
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

    /// A row's values in `bytes`: those before, those after, as far as there are any.
    struct Entry {
        var table: Int
        var hasBefore: Bool
        var hasAfter: Bool
        var start: Int
    }

    /// Who made changes, and in which version.
    public struct Origin: Hashable, Sendable {
        /// The number of changes up to the last one of the version.
        public var end: Int
        public var actor: ActorID
        public var version: UInt64
    }

    /// In ascending order. Changes behind the last one are the store's own, as when it tries again what had waited.
    public internal(set) var origins: [Origin] = []
    public internal(set) var tables: [Table] = []
    /// Names of tables of which rows are missing here: they were too many, or changed before anybody followed the table.
    public internal(set) var incomplete: [String] = []
    /// Tables, columns or indexes may be others than before, and rows with them.
    public internal(set) var changesSchema = false
    var entries: [Entry] = []
    var bytes: [UInt8] = []

    public init() {}

    public var isEmpty: Bool { entries.isEmpty && incomplete.isEmpty && !changesSchema }
    public var rowCount: Int { entries.count }
    /// Memory that the rows take, about.
    var size: Int { bytes.count + entries.count * MemoryLayout<Entry>.size }

    /// The same without some of its entries.
    ///
    /// - Parameter ranges: in ascending order, none within another.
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
            do { return try ValueCodec.read(from: &reader) } catch { preconditionFailure("a change that was written just now is whole") }
        }
    }
}
