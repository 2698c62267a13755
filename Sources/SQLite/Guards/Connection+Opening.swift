import CSQLite

/// Opens connections with `FunctionGuards` installed.
extension Connection {
    /// Opens the database and installs `FunctionGuards`.
    ///
    /// - Parameters:
    ///   - definesGuard: true for a read-only connection that evaluates the guard indexes of older releases, as an integrity check does.
    ///   - coalescesWALWrites: true for the writer, whose commits then reach the WAL in one system call.
    ///   - watchesClock: true to detect whether a result depends on the current time.
    ///   - hasLookaside: false saves memory. SQLite accepts this setting only before a function is defined.
    package convenience init(
        _ location: StoreLocation, readOnly: Bool, userStatementLimit: Int, definesGuard: Bool = false, coalescesWALWrites: Bool = false,
        watchesClock: Bool = false, hasLookaside: Bool = true
    ) throws(StoreError) {
        try self.init(
            unguarded: location, readOnly: readOnly, userStatementLimit: userStatementLimit, coalescesWALWrites: coalescesWALWrites,
            watchesClock: watchesClock, hasLookaside: hasLookaside)
        try FunctionGuards.install(on: self)
        // By default Debian's SQLite overwrites every freed page with zeros, in the WAL and in the database.
        if !readOnly { try execute("PRAGMA secure_delete = FAST") }
        if !readOnly || definesGuard {
            // Always false, so that the guard indexes of older releases stay empty. A reader does not define it and cannot write.
            let function: @convention(c) (OpaquePointer?, Int32, UnsafeMutablePointer<OpaquePointer?>?) -> Void = { context, _, _ in
                sqlite3_result_int(context, 0)
            }
            sqlite3_create_function_v2(
                handle, Self.guardFunction, 0, SQLITE_UTF8 | SQLITE_DETERMINISTIC | SQLITE_INNOCUOUS, nil, function, nil, nil, nil)
        }
    }

    /// Opens an empty private database in memory.
    package static func scratch() throws(StoreError) -> Connection {
        try Connection(.file(":memory:"), readOnly: false, userStatementLimit: 0)
    }

    /// Opens an auxiliary database that is kept next to a store's.
    package static func beside(_ location: StoreLocation) throws(StoreError) -> Connection {
        try Connection(location, readOnly: false, userStatementLimit: 0)
    }
}
