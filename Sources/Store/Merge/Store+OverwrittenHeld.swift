import PatinaCore

/// What a local transaction makes of values that wait: those that it overwrites, or whose row it deletes, are waited for by nobody.
extension Store {
    /// Forgets them, to be called when the transaction's clocks are written. How many they were is taken off the totals by `committed`.
    func forgetHeld(overwrittenBy folded: FoldedTransaction) throws(StoreError) {
        // Conversions may stay until maintenance comes by: they are not counted, and count for nothing.
        guard catalog.held.values > 0 else { return }
        let cells = HeldCells(clocks: clocks)
        for row in folded.rows {
            let table = catalog.tables[row.table]
            guard table.mayHaveHeld else { continue }
            let key = Array(context.buffer.bytes[row.key])
            // Whoever deletes a row or makes it, under a key that was used before or not, leaves nothing of what was there.
            if row.freshSequence != nil || row.sentinel.map(folded.wrote) ?? false {
                forgottenHeld.add(try cells.remove(from: table.id, key: key))
                continue
            }
            for cell in row.cells where folded.wrote(cell.clock) {
                forgottenHeld.add(try cells.remove(cell.clock.column, from: table, key: key))
            }
        }
    }
}
