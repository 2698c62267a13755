import CSQLite

/// Limits the size of the values and records that SQLite builds.
extension Connection {
    /// Runs `body` while SQLite refuses to build a value or a record of more than `bytes`.
    package func limitingValues<Result>(to bytes: Int, _ body: () throws(StoreError) -> Result) throws(StoreError) -> Result {
        let previous = sqlite3_limit(handle, SQLITE_LIMIT_LENGTH, Int32(clamping: bytes))
        defer { sqlite3_limit(handle, SQLITE_LIMIT_LENGTH, previous) }
        return try body()
    }
}

extension StoreError {
    /// A value or a record exceeds the limit of the connection.
    package var isTooBig: Bool { if case .sqlite(SQLITE_TOOBIG, _, _) = self { true } else { false } }
}
