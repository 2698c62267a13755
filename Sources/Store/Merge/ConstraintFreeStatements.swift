import CSQLite

/// Compiles the statements of merges, which ignore CHECK constraints.
extension Connection {
    /// Compiles a statement that ignores CHECK constraints. They apply to local writes, but not to merged ones.
    ///
    /// SQLite may recompile the statement after a schema change, with the constraints. The caller must then handle the failed CHECK with
    /// `TableStatements.forgetChecks`.
    func prepareForMerge(_ sql: String) throws(StoreError) -> PreparedStatement {
        setIgnoresChecks(true)
        defer { setIgnoresChecks(false) }
        return try prepareUncached(sql)
    }

    /// The pragma takes effect while it is compiled. It must not run: that would expire every other statement.
    func setIgnoresChecks(_ ignores: Bool) {
        _ = try? prepareUncached("PRAGMA ignore_check_constraints = \(ignores ? 1 : 0)")
    }
}

extension TableStatements {
    /// Drops the compiled statements if the error is a failed CHECK. Returns true when the caller should retry.
    func forgetChecks(_ error: StoreError) -> Bool {
        guard case .sqlite(SQLITE_CONSTRAINT | 1 << 8, _, _) = error else { return false }
        drop()
        return true
    }
}
