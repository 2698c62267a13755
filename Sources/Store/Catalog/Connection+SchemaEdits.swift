/// Direct edits of `sqlite_schema`.
extension Connection {
    /// Runs statements that write `sqlite_schema` directly, inside the open transaction, and makes every connection reload the schema.
    func editSchema(_ body: () throws(StoreError) -> Void) throws(StoreError) {
        let version = try integer("PRAGMA schema_version")
        try execute("PRAGMA writable_schema = ON")
        do throws(StoreError) {
            try body()
            try execute("PRAGMA schema_version = \(version + 1)")
        } catch {
            _ = try? execute("PRAGMA writable_schema = RESET")
            throw error
        }
        try execute("PRAGMA writable_schema = RESET")
    }
}
