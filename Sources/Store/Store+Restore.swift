import PatinaCore

/// Restores a streamed backup into an open store.
extension Store {
    /// Replaces the content of an empty database with a streamed backup, in one transaction. The actor, the generation and the members are
    /// kept.
    ///
    /// The database must have no versions and no replicated rows. Afterwards it has the backup's tables, so the schema files must be
    /// applied again. After an error, nothing has changed.
    public func install(_ snapshot: SnapshotSink) throws(BackupError) {
        let copy = try snapshot.database()
        defer { copy.close() }
        do throws(StoreError) {
            try checkUsable()
            if let reason = try whyNotEmpty() { throw StoreError.statementRefused(message: reason, sql: "") }
            try BackupIdentity(connection: copy).remove()
            copy.makesGuards = connection.makesGuards
            try DatabaseFormat.migrate(copy)
            try BackupIdentity(connection: copy).give(actor, generation: generation, isRestored: false)
            try Bookkeeping.writeMembers(copy, try Bookkeeping.readMembers(connection), over: nil)
            try MembersTable.copy(from: connection, to: copy)
            try ClusterChoice.write(try ClusterChoice.read(connection), copy)
            catalog.dropStatements()
            connection.dropStatements()
            try PageCopy(from: copy, to: connection).run()
            try reloadAfterInstallation()
        } catch {
            if case .statementRefused(let reason, "") = error { throw .notEmpty(reason) }
            note(error)
            throw .store(error)
        }
    }

    private func whyNotEmpty() throws(StoreError) -> String? {
        if !ledger.actors.isEmpty { return "this one has versions" }
        for table in catalog.tables where try connection.integer("SELECT EXISTS (SELECT 1 FROM \(quoted(table.name)))") != 0 {
            return "table \(table.name) of this one has rows"
        }
        return nil
    }
}
