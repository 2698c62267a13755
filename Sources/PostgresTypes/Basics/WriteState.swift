import PatinaCore

/// What one execution of a write remembers between calls of its functions.
package struct WriteState {
    /// The rows that each write in the statement's WITH clause has returned, and their size.
    package var returnedRows: [Int: [[Value]]] = [:]
    package var returnedBytes = 0
    /// Whether ON CONFLICT DO UPDATE is changing the current row, and whether it changed the row that RETURNING is computing.
    package var upsert = (isUpdating: false, wasUpdate: false)
    /// The conflict key of the row that ON CONFLICT DO UPDATE found last, before and after the assignments.
    package var conflictKey: (old: [Value], new: [Value]) = ([], [])
    /// The keys to which it has moved the earlier rows.
    package var movedKeys: Set<[Value]> = []
    fileprivate var memory: HeldMemory?

    package init() {}
}

extension FunctionContext {
    /// Charges memory until `write` is replaced.
    package func chargeWriteState(_ bytes: Int) throws {
        if write.memory == nil { write.memory = HeldMemory.make(for: self) }
        try write.memory?.add(bytes)
    }
}
