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
    fileprivate static func takeFromBackup(_ connection: Connection) throws(StoreError) {
        if let cluster = try readCorrosionTable(connection), try cluster != read(connection)?.cluster {
            try write(ClusterChoice(cluster: cluster, configured: 0), connection)
        }
        try connection.execute("DROP TABLE \(corrosionTable)")
    }

    fileprivate static func hasCorrosionTable(_ connection: Connection) throws(StoreError) -> Bool { try has(corrosionTable, connection) }

    fileprivate static func has(_ table: String, _ connection: Connection) throws(StoreError) -> Bool {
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

    fileprivate static func makeCorrosionTable(_ connection: Connection) throws(StoreError) {
        try connection.execute("CREATE TABLE IF NOT EXISTS \(corrosionTable) (key TEXT NOT NULL PRIMARY KEY, value)")
        try connection.execute("INSERT OR IGNORE INTO \(corrosionTable) \(corrosionRows)")
    }

    /// The rows of Corrosion's table, as a query.
    static let corrosionRows = "SELECT 'schema_version', 2 UNION ALL SELECT 'cluster_id', value FROM __patina_meta WHERE key = '\(key)'"
}

extension Store {
    /// The cluster in which a node starts: the one that was chosen last, by `choose(cluster:configured:)` or by a change of `configured`.
    ///
    /// - Parameters:
    ///   - configured: what the configuration says; 0, which is also what a missing key means, overrides nothing.
    ///   - overruled: is told the cluster that was chosen, where that no longer holds.
    package func cluster(configured: UInt16, overruled: (UInt16) -> Void = { _ in }) throws(StoreError) -> UInt16 {
        try checkUsable()
        if try ClusterChoice.hasCorrosionTable(connection) {
            // A database of Corrosion keeps its tables until all of it is taken over.
            let isBackup = try !ClusterChoice.has("crsql_site_id", connection)
            try write(changesMemory: true) { () throws(StoreError) in
                context.stopCapturing()
                defer { context.setCapturing(true) }
                guard isBackup else { return try ClusterChoice.takeOver(connection) }
                try ClusterChoice.takeFromBackup(connection)
                try reloadCatalog()
            }
        }
        guard let choice = try ClusterChoice.read(connection) else { return configured }
        guard choice.configured != configured else { return choice.cluster }
        let holds = configured == 0 || configured == choice.cluster
        try keep(choice: holds ? ClusterChoice(cluster: choice.cluster, configured: configured) : nil)
        if !holds { overruled(choice.cluster) }
        return holds ? choice.cluster : configured
    }

    /// Keeps the cluster for later starts, durably whatever `synchronous` says.
    package func choose(cluster: UInt16, configured: UInt16) throws(StoreError) {
        try checkUsable()
        let choice = ClusterChoice(cluster: cluster, configured: configured)
        if try ClusterChoice.read(connection) != choice { try keep(choice: choice) }
    }

    private func keep(choice: ClusterChoice?) throws(StoreError) {
        try connection.execute("PRAGMA synchronous = FULL")
        defer { try? connection.execute("PRAGMA synchronous = \(options.synchronous.rawValue)") }
        try write { () throws(StoreError) in try ClusterChoice.write(choice, connection) }
    }
}

extension Backup {
    /// Gives a backup the table `__corro_state`. Who seeds a new cluster from a backup of Corrosion writes its `cluster_id` there, and a
    /// node that is restored from this one follows that too.
    package static func addCorrosionState(to backup: String) throws(BackupError) {
        do throws(StoreError) {
            let connection = try Connection(.file(backup), readOnly: false, userStatementLimit: 0)
            defer { connection.close() }
            try connection.execute("BEGIN IMMEDIATE")
            try ClusterChoice.makeCorrosionTable(connection)
            try connection.execute("COMMIT")
        } catch {
            throw .store(error)
        }
    }
}
