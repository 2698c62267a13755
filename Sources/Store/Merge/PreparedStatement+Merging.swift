import PatinaCore

extension PreparedStatement {
    /// How much larger than its row a value may be that an index or a generated column computes in a merge. It is the default memory of
    /// all client statements together, so a row that a node with the defaults has written is within it.
    private static let computedValueBytes = 128 << 20

    /// Writes merged values to a user's table. Values from two nodes can together make an expression far larger than either write did.
    /// The limit is the same on every node, so all of them hold the same value back.
    ///
    /// - Parameter rowBytes: the size of the row's values. A caller that omits it must pass a rejected row on to `RowSettlement`.
    func runMerging(rowBytes: Int = 0) throws(StoreError) {
        try connection.limitingValues(to: Self.computedValueBytes + rowBytes) { () throws(StoreError) in try run() }
    }
}
