import PatinaCore

/// A description of a Corrosion database and of what importing it will do. It is made by reading every row and clock as the import does, so
/// it also finds the import's errors.
package struct CorrosionSurvey: Sendable {
    package struct TableCounts: Hashable, Sendable {
        package let name: String
        package var rows = 0
        package var deletions = 0
        /// The deletions for which only a hash of the key is known.
        package var deletionsWithoutKey = 0
        /// The rows that cr-sqlite would never have replicated.
        package var rowsWithoutClock = 0
        /// The rows that cr-sqlite considers live but that do not exist.
        package var clocksWithoutRow = 0
    }

    package let path: String
    package let bytes: Int64
    /// The cr-sqlite version, such as `0.17.0`.
    package let release: String
    /// 1: `T__crsql_clock`; 2: `T__crsql_v2_clock`.
    package let layout: Int
    /// Nil for a Corrosion backup, in which case the node gets a new actor ID.
    package let actor: ActorID?
    /// False before cr-sqlite 0.17. All rows and deletions then become new local versions, and keep their column versions.
    package let keepsVersions: Bool
    /// Corrosion left a WAL, so peers may have versions of this node that the file lacks. Version numbers then continue from the wall
    /// clock.
    package let isUnclean: Bool
    package private(set) var tables: [TableCounts] = []
    /// The highest version of each actor that has one, in the order of cr-sqlite's ordinals.
    package private(set) var heads: [(actor: ActorID, version: UInt64)] = []
    /// Versions below the heads that are not merged here, the partial ones included.
    package private(set) var missingVersions: UInt64 = 0
    package let partialVersions: Int
    package let members: Int
    /// Tables that cannot be replicated and that no schema file declares. Their rows remain, on this host only.
    package let leftTables: [String]
    package let clusterID: UInt16?
    /// A sentence for each index that this SQLite cannot compute for some row. The import suspends these indexes.
    package private(set) var failingIndexes: [String] = []

    /// The free space needed next to the database: first for the working copy and its WAL, then for the preserved original.
    package var bytesNeeded: Int64 { Self.bytesNeeded(for: bytes) }

    static func bytesNeeded(for bytes: Int64) -> Int64 { 2 * bytes }

    /// - Throws: `StoreError.corrupt` if the database cannot be imported, or a schema error if the schema does not fit its tables.
    init(_ connection: Connection, path: String, _ settings: ImportSettings, _ progress: ImportProgress) throws(StoreError) {
        // The indexes are evaluated with the functions that the agent has.
        connection.addBackportedFunctions()
        try connection.execute("BEGIN")
        defer { connection.rollBack() }
        let found = try CorrosionLayout(connection, name: path)
        let bookkeeping = try CorrosionBookkeeping(found, own: found.own ?? ActorID(high: 0, low: 0))
        self.path = path
        bytes = try connection.integer("PRAGMA page_count") * connection.integer("PRAGMA page_size")
        (release, layout, actor, keepsVersions) = (found.release, found.writeVersion == 3 ? 2 : 1, found.own, found.hasVersions)
        isUnclean = FileOperations.size(path + "-wal") ?? 0 > 0
        (partialVersions, members, clusterID) = (bookkeeping.partialVersions, bookkeeping.members.count, bookkeeping.clusterID)
        leftTables = found.unfit.map { $0.name }
        let wanted = try SchemaScript(settings.schema).tables
        // Without schema files, every table is assumed to be needed.
        for unfit in found.unfit {
            if wanted.isEmpty || wanted.contains(where: { folded($0.shape.name) === folded(unfit.name) }) { throw unfit.refusal }
        }
        // Otherwise the agent would import the database and then fail to start.
        for declared in wanted {
            guard let present = found.tables.first(where: { folded($0.shape.name) === folded(declared.shape.name) }) else { continue }
            _ = try TableChange(declared, present.shape, DefaultValues(), allowDestructive: settings.allowsDestruction)
        }
        failingIndexes = try DerivedData.failures(of: try DerivedData(connection).indexes, connection)
        var complete = bookkeeping.complete
        for table in found.tables {
            progress.begin("checking table \(table.shape.name)")
            tables.append(
                try CorrosionRows(layout: found, table: table, sites: bookkeeping.sites).read { (row) throws(StoreError) in
                    progress.advance()
                    for mark in row.marks where mark.version > 0 && !complete[mark.site].contains(mark.version) {
                        complete[mark.site].insert(mark.version)
                    }
                })
        }
        for (site, writer) in bookkeeping.actors.enumerated() {
            let head = max(bookkeeping.heads[site], complete[site].max ?? 0)
            guard head > 0 else { continue }
            heads.append((writer, head))
            if site > 0 { missingVersions += complete[site].gaps(in: 1...head).ranges.reduce(0) { $0 + UInt64($1.count) } }
        }
    }

    /// The survey as lines of text for the operator.
    package var sentences: [String] {
        var lines = ["\(path) is a Corrosion database (cr-sqlite \(release), layout \(layout)) of \(bytes) bytes"]
        for table in tables {
            var line = "table \(table.name): \(Self.count(table.rows, "row")) and \(Self.count(table.deletions, "deletion")) are kept"
            if table.deletionsWithoutKey > 0 { line += "; deletions known only by a hash of the key: \(table.deletionsWithoutKey)" }
            if table.rowsWithoutClock > 0 { line += "; rows without a clock, which will now be replicated: \(table.rowsWithoutClock)" }
            if table.clocksWithoutRow > 0 { line += "; clocks without a row, which are left out: \(table.clocksWithoutRow)" }
            lines.append(line)
        }
        lines += failingIndexes.map { "\($0); the index is suspended until that row is corrected or deleted" }
        for name in leftTables { lines.append("table \(name) cannot be replicated and is not declared: its rows stay on this host only") }
        lines.append(
            actor.map { "the node keeps the actor ID \($0)" } ?? "this is a backup without an actor ID: the node gets a new one")
        if keepsVersions {
            lines.append(
                "the writer of each cell is kept, with the versions of \(Self.count(heads.count, "actor")); versions to fetch "
                    + "from other nodes: \(missingVersions), of which partly received: \(partialVersions)")
        } else {
            lines.append(
                "the database does not record which versions of other nodes it has: conflicts resolve as before, and all rows are "
                    + "sent to the other nodes once")
        }
        if isUnclean, actor != nil {
            lines.append(
                "Corrosion was not stopped cleanly, or is still running: peers may have versions of this node that the file "
                    + "lacks, so its version numbers continue far above them. Later writes by Corrosion are not imported")
        }
        lines.append("\(Self.count(members, "member")) remembered; cluster id \(clusterID.map { "\($0)" } ?? "as configured")")
        return lines
    }

    private static func count(_ number: Int, _ noun: String) -> String { "\(number) \(noun)\(number == 1 ? "" : "s")" }
}
