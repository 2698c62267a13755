import PatinaCore

/// The cluster ID that an operator has assigned to a running node. It is stored in `__patina_meta`, so backups include it.
///
/// The configuration may name a cluster too, and the more recent change wins. To detect such a change, the configured value is stored as
/// well.
struct ClusterChoice: Equatable {
    static let key = "cluster"
    private static let configuredKey = "cluster_configured"
    /// The table in which Corrosion stores it, under the key `cluster_id`.
    private static let corrosionTable = "__corro_state"

    var cluster: UInt16
    /// 0 when the configuration named none.
    var configured: UInt16

    /// Returns nil when no operator has assigned a cluster.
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

    /// Imports the cluster ID of a Corrosion database, unless one was assigned since. It runs inside a transaction.
    static func takeOver(_ connection: Connection) throws(StoreError) {
        guard try read(connection) == nil, let cluster = try readCorrosionTable(connection) else { return }
        try write(ClusterChoice(cluster: cluster, configured: 0), connection)
    }

    /// Imports the cluster ID from a backup's table, then drops the table, which would hide the virtual one. It runs inside a transaction.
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
                message: "cluster_id in table \(corrosionTable) is '\(text.prefix(40))': set it to a number from 0 to 65535", sql: "")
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
