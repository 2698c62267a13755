import PatinaCore

/// A row that an evaluation of a subscribed query returned, with its keys.
struct FoundRow {
    /// The key of the first table's row. Empty if the result is not partitioned.
    var partition: [UInt8] = []
    /// The keys of the other tables' rows.
    var key: [UInt8] = []
    var cells: [UInt8]

    /// The approximate memory overhead of a row.
    static let overhead = 160
}

/// The last known result of a subscribed query. Each new evaluation is compared with it to produce changes.
struct QueryResult {
    struct Row {
        var id: UInt64
        var key: [UInt8]
        var cells: [UInt8]
    }

    private var partitions: [[UInt8]: [Row]] = [:]
    private(set) var nextRow: UInt64 = 1
    private(set) var count = 0
    /// The approximate memory of the rows.
    private(set) var bytes = 0

    /// All rows, in the order in which they entered the result.
    var rows: [SubscriptionRow] { keyedRows.map { SubscriptionRow(id: $0.row.id, cells: $0.row.cells) } }

    /// As `rows`, with the keys.
    var keyedRows: [(partition: [UInt8], row: Row)] { Self.sorted(partitions) }

    private static func sorted(_ partitions: [[UInt8]: [Row]]) -> [(partition: [UInt8], row: Row)] {
        var rows: [(partition: [UInt8], row: Row)] = []
        // unordered: sorted below
        for (partition, group) in partitions { for row in group { rows.append((partition, row)) } }
        return rows.sorted { $0.row.id < $1.row.id }
    }

    /// Replaces rows with those that a run returned.
    ///
    /// - Parameters:
    ///   - touched: the partitions that the run covered. Nil means all.
    ///   - isKeyed: the rows of a partition have distinct keys.
    /// - Returns: the deletes, and then the updates and inserts in the order of the run.
    mutating func replace(
        _ touched: [[UInt8]]?, with found: [FoundRow], isKeyed: Bool
    ) -> [(kind: SubscriptionChange.Kind, row: SubscriptionRow, partition: [UInt8], key: [UInt8])] {
        var changes: [(kind: SubscriptionChange.Kind, row: SubscriptionRow, partition: [UInt8], key: [UInt8])] = []
        var previous: [[UInt8]: [Row]] = [:]
        if let touched {
            for partition in touched { if let rows = partitions.removeValue(forKey: partition) { previous[partition] = rows } }
        } else {
            swap(&previous, &partitions)
        }
        // A row never moves to another partition when the plan changes, because the log would look for it in the old one.
        let partners = isKeyed ? Self.partners(of: found, in: previous) : Self.likelyPartners(of: found, in: previous[[]] ?? [])
        var kept = Set<UInt64>()
        for partner in partners { if let partner { kept.insert(partner.id) } }
        for (partition, row) in Self.sorted(previous) where !kept.contains(row.id) {
            count -= 1
            bytes -= Self.size(row, partition)
            changes.append((.delete, SubscriptionRow(id: row.id, cells: row.cells), partition, row.key))
        }
        for (row, partner) in zip(found, partners) {
            var stored = Row(id: partner?.id ?? nextRow, key: row.key, cells: row.cells)
            if let partner {
                // Reuses the old arrays, so that identical bytes are not held twice.
                if partner.cells == row.cells { stored = partner }
                bytes -= Self.size(partner, row.partition)
            } else {
                nextRow += 1
                count += 1
            }
            bytes += Self.size(stored, row.partition)
            partitions[row.partition, default: []].append(stored)
            if partner.map({ $0.cells != row.cells }) ?? true {
                changes.append(
                    (partner == nil ? .insert : .update, SubscriptionRow(id: stored.id, cells: row.cells), row.partition, row.key))
            }
        }
        return changes
    }

    /// Whether a full run returned exactly these rows, in any order, apart from the ignored partitions.
    func matches(_ found: [FoundRow], except ignored: Set<[UInt8]>) -> Bool {
        struct Content: Hashable { var partition, cells: [UInt8] }
        var surplus: [Content: Int] = Dictionary(minimumCapacity: count)
        // unordered: counted
        for (partition, rows) in partitions where !ignored.contains(partition) {
            for row in rows { surplus[Content(partition: partition, cells: row.cells), default: 0] += 1 }
        }
        for row in found where !ignored.contains(row.partition) {
            surplus[Content(partition: row.partition, cells: row.cells), default: 0] -= 1
        }
        // unordered: all must agree
        return surplus.values.allSatisfy { $0 == 0 }
    }

    private static func size(_ row: Row, _ partition: [UInt8]) -> Int {
        partition.count + row.key.count + row.cells.count + FoundRow.overhead
    }

    /// Matches each new row with its old row by key.
    private static func partners(of found: [FoundRow], in previous: [[UInt8]: [Row]]) -> [Row?] {
        var byKey: [[UInt8]: [[UInt8]: Row]] = [:]
        return found.map { row in
            guard let group = previous[row.partition] else { return nil }
            if group.count < 8 { return group.first { $0.key == row.key } }
            if let known = byKey[row.partition] { return known[row.key] }
            let known = Dictionary(group.map { ($0.key, $0) }) { first, _ in first }
            byKey[row.partition] = known
            return known[row.key]
        }
    }

    /// Matches rows without keys. Equal rows match first. Then rows match if their first value is unique among both the old and the new
    /// rows, like a GROUP BY key. A single remaining old row matches a single remaining new one.
    private static func likelyPartners(of found: [FoundRow], in rows: [Row]) -> [Row?] {
        let previous = rows.sorted { $0.id < $1.id }
        var partners = [Row?](repeating: nil, count: found.count)
        var equal: [[UInt8]: [Int]] = [:]
        for (index, row) in previous.enumerated().reversed() { equal[row.cells, default: []].append(index) }
        var isTaken = [Bool](repeating: false, count: previous.count)
        for (index, row) in found.enumerated() {
            guard let partner = equal[row.cells]?.popLast() else { continue }
            partners[index] = previous[partner]
            isTaken[partner] = true
        }
        let new = found.indices.filter { partners[$0] == nil }
        let old = previous.indices.filter { !isTaken[$0] }
        if new.count == 1, old.count == 1 {
            partners[new[0]] = previous[old[0]]
            return partners
        }
        guard !new.isEmpty, !old.isEmpty else { return partners }
        var owners: [ArraySlice<UInt8>: (old: [Int], new: [Int])] = [:]
        for index in old { owners[firstValue(previous[index].cells), default: ([], [])].old.append(index) }
        for index in new { owners[firstValue(found[index].cells), default: ([], [])].new.append(index) }
        for index in new {
            guard let owner = owners[firstValue(found[index].cells)], owner.old.count == 1, owner.new.count == 1 else { continue }
            partners[index] = previous[owner.old[0]]
        }
        return partners
    }

    private static func firstValue(_ cells: [UInt8]) -> ArraySlice<UInt8> {
        var reader = ByteReader(cells)
        guard (try? ValueCodec.read(from: &reader)) != nil else { return cells[...] }
        return cells[..<(cells.count - reader.remaining)]
    }

    // MARK: From the log

    /// Restores a row from the log. Its id must be unused.
    mutating func restore(_ row: Row, in partition: [UInt8]) {
        partitions[partition, default: []].append(row)
        count += 1
        bytes += Self.size(row, partition)
        nextRow = max(nextRow, row.id + 1)
    }

    mutating func remove(_ id: UInt64, in partition: [UInt8]) {
        guard let index = partitions[partition]?.firstIndex(where: { $0.id == id }),
            let row = partitions[partition]?.remove(at: index)
        else { return }
        if partitions[partition]?.isEmpty == true { partitions[partition] = nil }
        count -= 1
        bytes -= Self.size(row, partition)
    }

    mutating func reserve(_ next: UInt64) { nextRow = max(nextRow, next) }
}
