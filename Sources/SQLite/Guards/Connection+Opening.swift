import CSQLite

extension Connection {
    /// Opens the database and installs `FunctionGuards`.
    ///
    /// - Parameters:
    ///   - definesGuard: for a connection that has to evaluate the guard indexes of earlier builds without writing, as a check does.
    ///   - joinsLogWrites: a transaction's pages reach a database file's log in one system call; for the connection that writes.
    ///   - watchesClock: for a connection that must know whether a result depends on the time.
    ///   - hasLookaside: false saves memory. SQLite takes this setting only before a function is defined.
    package convenience init(
        _ location: StoreLocation, readOnly: Bool, userStatementLimit: Int, definesGuard: Bool = false, joinsLogWrites: Bool = false,
        watchesClock: Bool = false, hasLookaside: Bool = true
    ) throws(StoreError) {
        try self.init(
            unguarded: location, readOnly: readOnly, userStatementLimit: userStatementLimit, joinsLogWrites: joinsLogWrites,
            watchesClock: watchesClock, hasLookaside: hasLookaside)
        try FunctionGuards.install(on: self)
        // Debian's SQLite overwrites each page that becomes free with zeros, in the log and in the database, unless it is told not to.
        if !readOnly { try execute("PRAGMA secure_delete = FAST") }
        if !readOnly || definesGuard {
            // Always false, so that the guard indexes of earlier builds stay empty. A reader does not define it and cannot write.
            let function: @convention(c) (OpaquePointer?, Int32, UnsafeMutablePointer<OpaquePointer?>?) -> Void = { context, _, _ in
                sqlite3_result_int(context, 0)
            }
            sqlite3_create_function_v2(
                handle, Self.guardFunction, 0, SQLITE_UTF8 | SQLITE_DETERMINISTIC | SQLITE_INNOCUOUS, nil, function, nil, nil, nil)
        }
    }

    /// An empty database of its own, to try things in.
    package static func scratch() throws(StoreError) -> Connection {
        try Connection(.file(":memory:"), readOnly: false, userStatementLimit: 0)
    }

    /// A database that is not a store's but lies beside one.
    package static func beside(_ location: StoreLocation) throws(StoreError) -> Connection {
        try Connection(location, readOnly: false, userStatementLimit: 0)
    }
}
