extension Connection {
    /// Runs statements that write `sqlite_schema` itself, within the open transaction, and has every connection read it anew.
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
