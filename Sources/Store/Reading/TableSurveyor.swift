import CSQLite
import PatinaCore

/// Counts the rows of tables and estimates their size. Each step takes a few milliseconds in its own read transaction, so checkpoints are
/// never blocked for long. One thread at a time may use it.
package final class TableSurveyor {
    /// A row count in progress.
    package struct Count {
        package fileprivate(set) var rows: UInt64 = 0
        package fileprivate(set) var isComplete = false
        /// The key of the last row that was counted.
        fileprivate var last: [Value] = []

        package init() {}
    }

    /// A B-tree: a table, an index, or a table's clocks or tombstones.
    package struct Tree: Sendable {
        fileprivate let name: String
        /// True if the B-tree has an entry for each row of the table.
        fileprivate let followsRows: Bool
        /// True for an index B-tree, whose interior pages hold entries too.
        fileprivate let isIndex: Bool
    }

    /// Rows that one step counts.
    package var stepRows = 20_000
    /// The most pages of a tree that are read. The size of a larger tree is extrapolated.
    package var stepPages = 2_048
    /// The most SQLite VM instructions per step. A key with mixed sort directions needs a full sort in every step.
    private static let instructionLimit: Int32 = 20_000_000

    private let connection: Connection

    fileprivate init(_ location: StoreLocation, _ options: StoreOptions) throws(StoreError) {
        connection = try Connection(location, readOnly: true, userStatementLimit: 0)
        sqlite3_busy_timeout(connection.handle, options.scale.busyMilliseconds)
        // No page is read twice, and none is mapped, since that would count toward the process's memory.
        try connection.execute("PRAGMA cache_size = -128")
        try connection.execute("PRAGMA mmap_size = 0")
    }

    package func close() { connection.close() }

    /// Counts the next rows. Concurrent writes may be missed.
    ///
    /// - Throws: `.interrupted` for a table that cannot be counted in steps, and SQLite's error for one that was dropped.
    package func advance(_ count: inout Count, of table: TableActivity.Entry) throws(StoreError) {
        let described = table.description
        let keys = described.keying == .rowid ? [described.rowidName] : described.keyColumns.map { quoted($0.name) }
        let list = keys.joined(separator: ", ")
        let behind = count.last.isEmpty ? "" : " WHERE (\(list)) > (\(keys.map { _ in "?" }.joined(separator: ", ")))"
        let rest = "FROM \(quoted(table.name))\(behind)"
        sqlite3_progress_handler(connection.handle, Self.instructionLimit, { _ in 1 }, nil)
        defer { sqlite3_progress_handler(connection.handle, 0, nil, nil) }
        if let end = try firstRow("SELECT \(list) \(rest) ORDER BY \(list) LIMIT 1 OFFSET \(stepRows - 1)", count.last) {
            count.rows += UInt64(stepRows)
            count.last = end
        } else {
            if case .integer(let rows)? = try firstRow("SELECT count(*) \(rest)", count.last)?.first { count.rows += UInt64(rows) }
            count.isComplete = true
        }
    }

    private func firstRow(_ sql: String, _ parameters: [Value]) throws(StoreError) -> [Value]? {
        let statement = try connection.prepareUncached(sql)
        defer { statement.reset() }
        for (offset, value) in parameters.enumerated() { try statement.bind(Int32(offset + 1), value) }
        return try statement.step() ? (0..<statement.columnCount).map { statement.value($0) } : nil
    }

    /// All B-trees that belong to a table.
    package func trees(of table: TableActivity.Entry) throws(StoreError) -> [Tree] {
        let isPacked = table.description.keying == .packedKey
        var trees: [Tree] = []
        for name in [table.name, Table.clockTable(of: table.name), Table.tombstoneTable(of: table.name)] {
            let isLive = name !== Table.tombstoneTable(of: table.name)
            trees.append(Tree(name: name, followsRows: isLive, isIndex: isPacked))
            let indexes = try connection.statement("SELECT name, partial, origin FROM pragma_index_list(?1)")
            try indexes.bind(1, text: name)
            while try indexes.step() {
                // The primary key of a WITHOUT ROWID table is listed as an index, but is the table itself.
                if indexes.text(2) == "pk", isPacked || name !== table.name { continue }
                trees.append(Tree(name: indexes.text(0), followsRows: isLive && indexes.integer(1) == 0, isIndex: true))
            }
        }
        return trees
    }

    /// The size of a tree, which is exact up to `stepPages` pages.
    ///
    /// - Parameter rows: the table's row count, if it is known.
    package func bytes(of tree: Tree, rows: UInt64?) throws(StoreError) -> UInt64 {
        let pages = try connection.statement("SELECT pagetype, ncell, pgsize, path FROM dbstat WHERE name = ?1")
        defer { pages.reset() }
        try pages.bind(1, text: tree.name)
        var (read, bytes, entries): (Int, UInt64, UInt64) = (0, 0, 0)
        // The number of children of each page on the path to the current one.
        var children: [Int64] = []
        while try pages.step() {
            let kind = pages.textBytes(0).first
            if kind != UInt8(ascii: "o"), read >= stepPages, entries > 0 {
                let (part, whole) = tree.followsRows && rows != nil ? (entries, rows ?? 0) : Self.share(before: pages.text(3), children)
                return max(bytes, UInt64(clamping: UInt128(bytes) * UInt128(whole) / UInt128(max(part, 1))))
            }
            read += 1
            bytes += pages.unsigned(2)
            if kind == UInt8(ascii: "l") { entries += pages.unsigned(1) + (tree.isIndex ? 1 : 0) }
            if kind == UInt8(ascii: "i") { children = children.prefix(Self.turns(pages.text(3)).count) + [pages.integer(1) + 1] }
        }
        return bytes
    }

    /// Parses a dbstat path such as `/00a/1c2/` into the child index at each level.
    private static func turns(_ path: String) -> [UInt64] { path.split(separator: "/").map { UInt64($0, radix: 16) ?? 0 } }

    /// The fraction of a tree that precedes a page, assuming that the tree is balanced.
    private static func share(before path: String, _ children: [Int64]) -> (part: UInt64, whole: UInt64) {
        var (part, whole): (UInt64, UInt64) = (0, 1)
        for (turn, count) in zip(turns(path), children) where whole < 1 << 32 {
            (part, whole) = (part * UInt64(count) + turn, whole * UInt64(count))
        }
        return (part, whole)
    }
}

extension ReaderSource {
    package var place: StoreLocation { location }

    package func makeSurveyor() throws(StoreError) -> TableSurveyor { try TableSurveyor(location, options) }
}
