/// The tables and triggers that Corrosion and cr-sqlite leave in a database. The triggers call functions that only cr-sqlite defines.
enum CorrosionTables {
    /// The SQL condition that selects Corrosion's tables and triggers in `sqlite_schema`.
    static let condition = """
        instr(name, '__crsql_') > 0 OR substr(name, 1, 6) = 'crsql_' OR substr(name, 1, 7) = '__corro'
            OR (type = 'index' AND instr(tbl_name, '__crsql_') > 0)
        """

    /// Removes Corrosion's tables and triggers inside the open transaction, and leaves the application's tables unchanged. Returns a
    /// message for the operator, or nil when there were none.
    ///
    /// This is for a database that `CorrosionImport` did not convert: an older release opened it, or some of cr-sqlite's tables are
    /// missing.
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
