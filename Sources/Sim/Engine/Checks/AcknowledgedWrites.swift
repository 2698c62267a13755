import PatinaProtocol
import PatinaSimScenario

/// An independent record of acknowledged writes, against which the check `no-acked-write-lost` compares the stores.
///
/// For every node that is up at the end of a run, the check verifies that:
/// - its ledger contains every acknowledged version, including those of permanently crashed nodes;
/// - every cell holds the column's default or a value from an acknowledged write;
/// - that write is its node's last write to the cell, because a node's later write or delete always beats its earlier ones;
/// - a written row is absent only if some node deleted it and did not write it again;
/// - a counter is at least what any one node added and at most what all nodes added. Nothing stronger holds, because the merge keeps only
///   one of two concurrent writes to a cell.
///
/// A transaction whose commit failed may or may not exist after a restart. Its writes are allowed but not required.
///
/// The check cannot know which of several concurrent writes should win. `converged` verifies that all nodes agree on the winner, and
/// recorded test vectors verify that it is the right one. Tables that no workload writes, or that a `sql` workload writes, are skipped.
package struct AcknowledgedWrites {
    package struct Entry {
        package let host: Int
        /// Nil if it is unknown whether the write committed.
        package let version: UInt64?
        package let write: RowWrite

        var isCertain: Bool { version != nil }
        var isDeletion: Bool { write.kind == .delete }
    }

    private struct RowKey: Hashable {
        let table: Int
        let key: UInt64
    }

    /// One layout of a table. Schema changes give a table several, and a row written with one may be read with another.
    private struct Shape {
        /// The index of the table's first shape, which identifies the table.
        var table: Int
        /// The position of each value column among the columns of all shapes of the table.
        var columns: [Int]
    }

    private let shapes: [Shape]

    /// - Parameter tables: the tables that `RowWrite.table` indexes. Any other table is assumed to have one shape.
    package init(tables: [WorkloadTable] = []) {
        var names: [[String]] = []
        var shapes: [Shape] = []
        for (index, table) in tables.enumerated() {
            names.append([])
            let first = tables.firstIndex { $0.name == table.name } ?? index
            let columns = table.values.map { column in
                if let place = names[first].firstIndex(of: column.name) { return place }
                names[first].append(column.name)
                return names[first].count - 1
            }
            shapes.append(Shape(table: first, columns: columns))
        }
        self.shapes = shapes
    }

    /// Must not be lazy: a lazy map would keep a reference to all rows during each mutation, and so copy them on every write.
    private func unified(_ writes: [RowWrite]) -> [RowWrite] { writes.map { unified($0) } }

    /// Translates a write to the table's first shape.
    private func unified(_ write: RowWrite) -> RowWrite {
        guard write.table < shapes.count else { return write }
        let shape = shapes[write.table]
        var write = write
        write.table = shape.table
        switch write.kind {
        case .upsert(let columns):
            let places = shape.columns.indices.filter { columns >> UInt64($0) & 1 == 1 }.map { shape.columns[$0] }
            write.kind = .upsert(columns: places.reduce(0) { $0 | 1 << UInt64($1) })
        case .count(let column): write.kind = .count(column: shape.columns[column])
        case .delete: break
        }
        return write
    }

    /// Acknowledged versions by host.
    package private(set) var versions: [Int: (actor: ActorID, versions: IntervalSet)] = [:]
    private var rows: [RowKey: [Entry]] = [:]
    /// Rows that the check skips.
    private var exempted: Set<RowKey> = []

    /// Records a transaction. Each host's versions must be recorded in ascending order.
    package mutating func record(host: Int, actor: ActorID, version: UInt64, rows written: [RowWrite]) {
        versions[host, default: (actor, IntervalSet())].versions.insert(version)
        for write in unified(written) {
            rows[RowKey(table: write.table, key: write.key), default: []].append(Entry(host: host, version: version, write: write))
        }
    }

    /// Stops requiring a writer's versions above `floor`, because they were renumbered. Their rows are still required.
    package mutating func renumbered(host: Int, above floor: UInt64) {
        if floor < .max { versions[host]?.versions.remove((floor + 1)...(.max)) }
    }

    /// Stops requiring the other versions of a writer that has been removed. Their rows are allowed but no longer required.
    package mutating func require(only kept: IntervalSet, of host: Int) {
        guard let all = versions[host]?.versions else { return }
        versions[host]?.versions = all.intersection(kept)
        rows = rows.mapValues { entries in
            entries.map { $0.host != host || kept.contains($0.version ?? 0) ? $0 : Entry(host: host, version: nil, write: $0.write) }
        }
    }

    /// Excludes rows from the check because it is unknown whether these writes happened.
    package mutating func exempt(_ writes: [RowWrite]) {
        for write in unified(writes) { exempted.insert(RowKey(table: write.table, key: write.key)) }
    }

    /// Excludes some versions with their rows, and optionally the rows that a client has deleted.
    mutating func exempt(versions excused: VersionSets, andDeletedRows: Bool) {
        func isExcused(_ entry: Entry) -> Bool {
            versions[entry.host].flatMap { excused[$0.actor]?.contains(entry.version ?? 0) } == true
        }
        // unordered: the result is a set.
        let keys = rows.filter { $0.value.contains { andDeletedRows && $0.isDeletion || isExcused($0) } }.keys
        exempted.formUnion(keys)
        versions = versions.mapValues { ($0.actor, $0.versions.subtracting(excused[$0.actor] ?? IntervalSet())) }
    }

    /// The number of written rows, and of those that the check covers.
    var rowCounts: (written: Int, checked: Int) { (rows.count, rows.count - exempted.count { rows[$0] != nil }) }

    /// A record of only the rows that a single machine has written. Its writes stay in order when it loses data.
    ///
    /// - Parameter mayLose: whether a version of a writer may lose against the machine's earlier ones.
    func ofSoleWriters(among machines: Int, mayLose: (_ writer: Int, _ version: UInt64) -> Bool) -> AcknowledgedWrites {
        var sole = self
        // unordered: each row is treated by itself.
        for (key, entries) in rows {
            let machine = entries[0].host % machines
            if case .count = entries[0].write.kind { sole.exempted.insert(key) }
            if entries.contains(where: { $0.host % machines != machine }) { sole.exempted.insert(key) }
            sole.rows[key] = entries.map { entry in
                Entry(host: machine, version: entry.version.flatMap { mayLose(entry.host, $0) ? nil : $0 }, write: entry.write)
            }
        }
        return sole
    }

    /// Records a transaction that may or may not have committed.
    mutating func recordUncertain(host: Int, rows written: [RowWrite]) {
        for write in unified(written) {
            rows[RowKey(table: write.table, key: write.key), default: []].append(Entry(host: host, version: nil, write: write))
        }
    }

    /// Describes the first acknowledged versions that a ledger lacks, or returns nil if it has all of them.
    package func missing(from ledger: VersionLedger, onlyHost: Int? = nil) -> String? {
        for host in versions.keys.sorted() where onlyHost == nil || host == onlyHost {
            guard let (actor, versions) = versions[host] else { continue }
            let lacking = versions.subtracting(ledger[actor]?.complete ?? IntervalSet())
            if !lacking.isEmpty { return "acknowledged versions \(lacking) of node:\(host)" }
        }
        return nil
    }

    /// Checks one node's rows of a table. Each row is given as its key number and the write number in each value column.
    ///
    /// - Returns: a description of the first wrong row, or nil.
    package func wrong(table: Int, rows present: [(key: UInt64, marks: [UInt64])]) -> String? {
        let places = table < shapes.count ? shapes[table].columns : nil
        let table = table < shapes.count ? shapes[table].table : table
        var seen: Set<UInt64> = []
        for (key, marks) in present {
            seen.insert(key)
            guard !exempted.contains(RowKey(table: table, key: key)) else { continue }
            let entries = rows[RowKey(table: table, key: key)] ?? []
            if case .count(let column)? = entries.first?.write.kind {
                // No other workload writes a counter table.
                let place = places.map { $0.firstIndex(of: column) } ?? column
                if let place, let problem = wrongCount(marks[place], entries: entries) { return "key \(key): \(problem)" }
                continue
            }
            for (column, mark) in marks.enumerated() where mark != 0 {
                if let problem = wrong(mark: mark, column: places?[column] ?? column, entries: entries) {
                    return "key \(key), column \(column): \(problem)"
                }
            }
        }
        // unordered: sorted before it is looked at.
        let written = rows.keys.filter { $0.table == table && !seen.contains($0.key) && !exempted.contains($0) }.map(\.key).sorted()
        for key in written {
            let entries = rows[RowKey(table: table, key: key)] ?? []
            let isExplained = entries.indices.contains { index in
                entries[index].isDeletion
                    && !entries[(index + 1)...].contains { $0.host == entries[index].host && $0.isCertain && !$0.isDeletion }
            }
            if !isExplained, let last = entries.last(where: { $0.isCertain && !$0.isDeletion }) {
                return "key \(key) is missing, but no node deleted it after write \(last.write.number), version \(last.version ?? 0) "
                    + "of node:\(last.host)"
            }
        }
        return nil
    }

    private func wrong(mark: UInt64, column: Int, entries: [Entry]) -> String? {
        guard let index = entries.firstIndex(where: { $0.write.number == mark }), writes(entries[index], column) else {
            return "holds write \(mark), which was never acknowledged"
        }
        let origin = entries[index]
        let later = entries[(index + 1)...].first { $0.host == origin.host && $0.isCertain && ($0.isDeletion || writes($0, column)) }
        guard let later else { return nil }
        let version = origin.version.map { "version \($0)" } ?? "an uncertain commit"
        return "holds write \(mark), \(version) of node:\(origin.host), though the same node wrote \(later.write.number) "
            + "in version \(later.version ?? 0) after it"
    }

    /// Describes a counter value that is out of bounds, or returns nil.
    private func wrongCount(_ count: UInt64, entries: [Entry]) -> String? {
        guard count <= UInt64(entries.count) else { return "counts \(count), but all nodes together added only \(entries.count)" }
        var additions: [Int: UInt64] = [:]
        for entry in entries where entry.isCertain {
            additions[entry.host, default: 0] += 1
            if let own = additions[entry.host], own > count { return "counts \(count), but node:\(entry.host) alone added more" }
        }
        return nil
    }

    private func writes(_ entry: Entry, _ column: Int) -> Bool {
        switch entry.write.kind {
        case .upsert(let columns): columns >> UInt64(column) & 1 == 1
        case .count, .delete: false
        }
    }
}
