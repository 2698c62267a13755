import PatinaCore

/// The cluster ID that is stored in the database.
extension Store {
    /// The cluster in which the node starts: the most recent choice, made either by `choose(cluster:configured:)` or by a change of
    /// `configured`.
    ///
    /// - Parameters:
    ///   - configured: the configured cluster ID. The default, 0, overrides nothing.
    ///   - overruled: called with the stored choice when the configuration overrides it.
    package func cluster(configured: UInt16, overruled: (UInt16) -> Void = { _ in }) throws(StoreError) -> UInt16 {
        try checkUsable()
        if try ClusterChoice.hasCorrosionTable(connection) {
            // A Corrosion database keeps its tables until it is fully imported.
            let isBackup = try !ClusterChoice.has("crsql_site_id", connection)
            try write(changesMemory: true) { () throws(StoreError) in
                context.stopCapturing()
                defer { context.setCapturing(true) }
                guard isBackup else { return try ClusterChoice.takeOver(connection) }
                try ClusterChoice.takeFromBackup(connection)
                try replica.reloadCatalog()
            }
        }
        guard let choice = try ClusterChoice.read(connection) else { return configured }
        guard choice.configured != configured else { return choice.cluster }
        let holds = configured == 0 || configured == choice.cluster
        try keep(choice: holds ? ClusterChoice(cluster: choice.cluster, configured: configured) : nil)
        if !holds { overruled(choice.cluster) }
        return holds ? choice.cluster : configured
    }

    /// Stores the cluster for later starts, durably regardless of `synchronous`.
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
