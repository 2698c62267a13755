import PatinaCore

/// The cluster that an operator has put a running node into. It stands in `__patina_meta`, and so in backups.
///
/// The configuration may name a cluster too, and the later word holds. So it is kept what the configuration said when it was last seen.
struct ClusterChoice: Equatable {
    static let key = "cluster"
    private static let configuredKey = "cluster_configured"
    /// Where Corrosion has it, under the key `cluster_id`.
    private static let corrosionTable = "__corro_state"

    var cluster: UInt16
    /// 0: the configuration named none.
    var configured: UInt16

    /// Nil when nobody has chosen.
    static func read(_ connection: Connection) throws(StoreError) -> ClusterChoice? {
        guard let cluster = try Bookkeeping.readMeta(connection, key) else { return nil }
        return ClusterChoice(
            cluster: UInt16(clamping: cluster), configured: UInt16(clamping: try Bookkeeping.readMeta(connection, configuredKey) ?? 0))
    }

    static func write(_ choice: ClusterChoice?, _ connection: Connection) throws(StoreError) {
        guard let choice else { return try connection.execute("DELETE FROM __patina_meta WHERE key IN ('\(key)', '\(configuredKey)')") }
        try Bookkeeping.writeMeta(connection, key, Int64(choice.cluster))
        try Bookkeeping.writeMeta(connection, configuredKey, Int64(choice.configured))
    }

    // MARK: Corrosion's table

    /// Takes over the id of a database of Corrosion, within a transaction, unless one was chosen here since.
    static func takeOver(_ connection: Connection) throws(StoreError) {
        guard try read(connection) == nil, let cluster = try readCorrosionTable(connection) else { return }
        try write(ClusterChoice(cluster: cluster, configured: 0), connection)
    }

    /// Takes what the table of a backup says, within a transaction, and drops it: queries would see it in place of the computed one.
    static func takeFromBackup(_ connection: Connection) throws(StoreError) {
        if let cluster = try readCorrosionTable(connection), try cluster != read(connection)?.cluster {
            try write(ClusterChoice(cluster: cluster, configured: 0), connection)
        }
        try connection.execute("DROP TABLE \(corrosionTable)")
    }

    static func hasCorrosionTable(_ connection: Connection) throws(StoreError) -> Bool { try has(corrosionTable, connection) }

    static func has(_ table: String, _ connection: Connection) throws(StoreError) -> Bool {
        try connection.integer("SELECT count(*) FROM sqlite_schema WHERE type = 'table' AND name = '\(table)'") > 0
    }

    private static func readCorrosionTable(_ connection: Connection) throws(StoreError) -> UInt16? {
        guard try hasCorrosionTable(connection) else { return nil }
        let statement = try connection.prepareUncached("SELECT CAST(value AS TEXT) FROM \(corrosionTable) WHERE key = 'cluster_id'")
        defer { statement.reset() }
        guard try statement.step(), !statement.isNull(0) else { return nil }
        let text = statement.text(0)
        guard let cluster = UInt16(text) else {
            throw .statementRefused(
                message: "cluster_id in its table \(corrosionTable) is '\(text.prefix(40))': make it a number from 0 to 65535", sql: "")
        }
        return cluster
    }

    static func makeCorrosionTable(_ connection: Connection) throws(StoreError) {
        try connection.execute("CREATE TABLE IF NOT EXISTS \(corrosionTable) (key TEXT NOT NULL PRIMARY KEY, value)")
        try connection.execute("INSERT OR IGNORE INTO \(corrosionTable) \(corrosionRows)")
    }

    /// The rows of Corrosion's table, as a query.
    static let corrosionRows = "SELECT 'schema_version', 2 UNION ALL SELECT 'cluster_id', value FROM __patina_meta WHERE key = '\(key)'"
}
