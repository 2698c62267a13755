import PatinaCore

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
