import PatinaCore

/// Reorders the values of a peer's keys when its primary key declares the columns in another order.
struct KeyOrder {
    /// For each local key column, its position in the peer's key.
    private let places: [Int]

    /// Returns nil when the order is the same. Throws `MergeFailure.unknown` when the peer's key has other columns.
    init?(of described: Changeset.Table, to table: Table) throws(MergeFailure) {
        // The key has one column, or the peer does not send the names.
        if described.keys.isEmpty { return nil }
        let (theirs, ours) = (described.keys.map(folded), table.keyColumns.map { folded($0.wireID) })
        if theirs === ours { return nil }
        let places = ours.compactMap { theirs.bytewiseIndex(of: $0) }
        guard places.count == ours.count, theirs.count == ours.count else {
            throw .unknown(
                .schemaMismatch(
                    "table \(table.name) has the primary key (\(table.keyColumns.map(\.name).joined(separator: ", "))) here and "
                        + "(\(described.keys.joined(separator: ", "))) there"))
        }
        self.places = places
    }

    func reordered(_ key: [UInt8], _ table: Table) throws(MergeFailure) -> [UInt8] {
        if HashedKey.isOne(key) { return key }
        let values: [Value]
        do { values = try PackedKey.decode(key) } catch { throw .refused("table \(table.name): \(error.reason)") }
        guard values.count == places.count else {
            throw .refused("table \(table.name) has \(places.count) key columns, a key has \(values.count)")
        }
        return PackedKey.encode(places.map { values[$0] })
    }
}
