import PatinaCore

/// Gives a reading connection its own catalog, site table and clock overlay, and reloads them when the writer has changed them.
final class ReaderClocks {
    let connection: Connection
    private let sites = SiteTable()
    /// The writer's unflushed clocks, as of the last read.
    private let overlay = ClockOverlay()
    /// Loaded when it is first needed, and again after a change of the schema.
    private var catalog: Catalog?

    init(_ connection: Connection) { self.connection = connection }

    /// The current site table.
    func currentSites() throws(StoreError) -> SiteTable {
        let count = try connection.statement("SELECT coalesce(max(ordinal) + 1, 0) FROM __patina_sites")
        let isNewer = try count.step() && count.integer(0) != Int64(sites.count)
        count.reset()
        if isNewer { try sites.reload(connection) }
        return sites
    }

    /// The current tables and sites. The overlay is as of the last `refresh`.
    func current() throws(StoreError) -> ClockTables {
        ClockTables(sites: try currentSites(), overlay: overlay, connection: connection, catalog: try currentCatalog())
    }

    private func currentCatalog() throws(StoreError) -> Catalog {
        let version = try connection.statement("PRAGMA schema_version")
        _ = try version.step()
        let current = version.integer(0)
        version.reset()
        if let catalog, catalog.schemaVersion == current { return catalog }
        catalog?.dropStatements()
        connection.dropStatements()
        let loaded = try Catalog.load(from: connection, after: catalog)
        catalog = loaded
        return loaded
    }

    /// Finalizes the compiled statements, so that the connection can close.
    func close() { catalog?.dropStatements() }
}
