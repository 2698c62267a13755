/// What Corrosion and its extension cr-sqlite leave in a database: triggers that call functions which nobody else has, clocks, bookkeeping.
enum CorrosionTables {
    /// Selects it in `sqlite_schema`.
    static let condition = """
        instr(name, '__crsql_') > 0 OR substr(name, 1, 6) = 'crsql_' OR substr(name, 1, 7) = '__corro'
            OR (type = 'index' AND instr(tbl_name, '__crsql_') > 0)
        """

    /// For a database that `CorrosionImport` has not had: an earlier build has opened it, or cr-sqlite's own tables are not all there.
    ///
    /// Removes all of it within the open transaction. The users' tables and rows stay as they are. Returns a note for the owner; nil when
    /// there was nothing.
    static func remove(from connection: Connection) throws(StoreError) -> String? {
        guard try connection.integer("SELECT count(*) FROM sqlite_schema WHERE type = 'table' AND name = 'crsql_site_id'") > 0 else {
            return nil
        }
        try ClusterChoice.takeOver(connection)
        try connection.dropAll(where: condition)
        return """
            this was a database of Corrosion: its tables and rows are taken over, as new rows of this node; what cr-sqlite knew of their \
            history is removed. Let the other nodes begin with empty databases: from an older copy, rows that were deleted would come back
            """
    }
}
