import PatinaCore

/// Detects how a Corrosion database stores its clocks: the cr-sqlite version, which metadata tables are authoritative, and the actor behind
/// each site ordinal.
struct CorrosionLayout {
    /// A table that cr-sqlite replicates.
    struct Replicated {
        enum Clocks {
            /// `T__crsql_clock` and `T__crsql_pks`.
            case first(hasTimestamps: Bool)
            /// `T__crsql_v2_…`. A live row is found by a hash of its key, by its rowid, or by its single key column.
            case second(isHashed: Bool, isByRowid: Bool)
        }

        let declaration: SchemaScript.Declaration
        let clocks: Clocks

        var shape: TableShape { declaration.shape }
        /// The quoted name of one of cr-sqlite's metadata tables for this table.
        func part(_ suffix: String) -> String { quoted(shape.name + CorrosionLayout.infix + suffix) }
    }

    static let infix = "__crsql_"
    /// The supported cr-sqlite version numbers: 0.16.0 to 0.18.x.
    private static let releases: Range<Int64> = 16_00_00..<19_00_00
    private static let firstParts = ["clock", "pks"]
    private static let secondParts = ["v2_clock", "v2_pks", "v2_col_map", "v2_tombstones", "v2_tombstone_pks"]

    let connection: Connection
    /// The name of the database in error messages.
    let name: String
    private let listing: SchemaListing
    /// The cr-sqlite version, such as `0.17.0`.
    private(set) var release = ""
    /// cr-sqlite's `metadata-write-version`. With 2 it writes both layouts, and only the first is guaranteed to be complete.
    private(set) var writeVersion: Int64 = 1
    /// Whether clocks carry their writers' version numbers. Before Fly.io's 0.17, each node renumbered the changes that it merged.
    private(set) var hasVersions = false
    private(set) var tables: [Replicated] = []
    /// The tables that cr-sqlite replicates and Patina cannot.
    private(set) var unfit: [(name: String, refusal: StoreError)] = []
    /// Nil in a backup of Corrosion.
    private(set) var own: ActorID?
    /// The rows of `crsql_site_id`, by ordinal.
    private(set) var actors: [(ordinal: Int64, actor: ActorID)] = []

    /// - Throws: `StoreError.corrupt` for an unsupported layout.
    init(_ connection: Connection, name: String) throws(StoreError) {
        (self.connection, self.name) = (connection, name)
        listing = try SchemaListing(connection)
        try expect("crsql_master", ["key", "value"])
        try expect("crsql_site_id", ["site_id", "ordinal"])
        guard try !Self.isTooOld(connection) else {
            throw refusal(
                "the clocks of cr-sqlite before 0.16 are not supported. An agent imports only the rows, and keeps no original to "
                    + "roll back to")
        }
        let written = try setting("crsqlite_version")
        guard let number = written.flatMap({ Int64($0) }), number >= 0 else {
            throw unknown("crsqlite_version in crsql_master is \(written ?? "missing")")
        }
        release = "\(number / 1_00_00_00).\(number / 1_00_00 % 100).\(number / 100 % 100)"
        guard Self.releases.contains(number) else { throw unknown("it was written by cr-sqlite \(release) (crsqlite_version \(number))") }
        let mode = try setting("config.metadata-write-version") ?? "1"
        guard let known = Int64(mode), (1...3).contains(known) else { throw unknown("its metadata-write-version is \(mode)") }
        writeVersion = known
        hasVersions = try has("__corro_bookkeeping") ? false : has("crsql_db_versions")
        try readActors()
        for shape in try replicatedShapes() { try add(shape) }
    }

    /// Whether the database predates the supported cr-sqlite versions.
    static func isTooOld(_ connection: Connection) throws(StoreError) -> Bool {
        let release = "SELECT coalesce(max(CAST(value AS INTEGER)), 0) FROM crsql_master WHERE key = 'crsqlite_version'"
        return try connection.integer(release) < releases.lowerBound
    }

    func has(_ table: String) throws(StoreError) -> Bool { try listing.shape(of: table) != nil }

    /// The error for a database that cannot be imported.
    func refusal(_ reason: String) -> StoreError {
        .corrupt(message: "\(name): this Corrosion database cannot be imported, and nothing was changed: \(reason)")
    }

    /// The error for an inconsistent database.
    func damage(_ what: String) -> StoreError {
        refusal("\(what). Move it away and let this host join with an empty database, or use another host's database")
    }

    private func unknown(_ what: String) -> StoreError {
        refusal("\(what), which is an unknown layout. This release supports cr-sqlite 0.16 to 0.18: check for a newer version of Patina")
    }

    private func setting(_ key: String) throws(StoreError) -> String? {
        let statement = try connection.prepareUncached("SELECT value FROM crsql_master WHERE key = ?1")
        try statement.bind(1, text: key)
        return try statement.step() ? statement.text(0) : nil
    }

    private mutating func readActors() throws(StoreError) {
        let sites = try connection.prepareUncached("SELECT ordinal, site_id FROM crsql_site_id ORDER BY ordinal")
        while try sites.step() {
            guard let found = ActorID(bytes: sites.bytes(1)) else {
                throw damage("the site \(sites.integer(0)) in crsql_site_id does not have 16 bytes")
            }
            actors.append((sites.integer(0), found))
            if sites.integer(0) == 0 { own = found }
        }
    }

    // MARK: Tables

    /// The replicated tables, by name. Clocks of a table that no longer exists are ignored.
    private func replicatedShapes() throws(StoreError) -> [TableShape] {
        let parts = try connection.prepareUncached(
            """
            SELECT substr(name, 1, instr(name, ?1) - 1) AS base, substr(name, instr(name, ?1) + length(?1)), name FROM sqlite_schema
            WHERE type = 'table' AND instr(name, ?1) > 0 ORDER BY base
            """)
        try parts.bind(1, text: Self.infix)
        var shapes: [TableShape] = []
        while try parts.step() {
            guard (Self.firstParts + Self.secondParts).contains(parts.text(1)) else { throw unknown("it has the table \(parts.text(2))") }
            if let shape = try listing.shape(of: parts.text(0)), shape.name !== shapes.last?.name { shapes.append(shape) }
        }
        return shapes
    }

    /// Validates the table as if a schema file declared it.
    private mutating func add(_ shape: TableShape) throws(StoreError) {
        let text = ([shape.sql] + shape.createdIndexes.compactMap(\.sql)).joined(separator: "\n;")
        let script = try SchemaScript.validate([SchemaFile(path: "the definition of \(shape.name)", text: text)])
        guard script.refusal?.isOnlyOfLookalikes ?? true, let declaration = script.tables.first else {
            let reason = refusal("table '\(shape.name)' cannot be replicated as it is\n\(script.refusal?.description ?? text)")
            unfit.append((name: shape.name, refusal: reason))
            return
        }
        let found = try clocks(of: shape)
        tables.append(Replicated(declaration: declaration, clocks: found))
    }

    private func clocks(of shape: TableShape) throws(StoreError) -> Replicated.Clocks {
        let (prefix, key) = (shape.name + Self.infix, shape.keyColumns.map(\.name))
        let origin = ["site_id", "db_version", "seq"]
        guard writeVersion == 3 else {
            let hasTimestamps = try listing.shape(of: prefix + "clock")?.column(named: "ts") != nil
            try expect(prefix + "clock", ["key", "col_name", "col_version"] + origin + (hasTimestamps ? ["ts"] : []))
            try expect(prefix + "pks", ["__crsql_key"] + key)
            return .first(hasTimestamps: hasTimestamps)
        }
        let signature = try setting("v2_pks_" + shape.name) ?? "missing"
        let mode = String(signature.prefix(3))
        let (isHashed, isByRowid) = (mode.hasSuffix("h:"), mode.hasPrefix("r"))
        guard ["rh:", "rs:", "nh:", "ns:"].contains(mode), isHashed || key.count == 1, !(isByRowid && shape.isWithoutRowid) else {
            throw unknown("v2_pks_\(shape.name) in crsql_master is \(signature)")
        }
        try expect(prefix + "v2_col_map", ["col_id", "col_name"])
        try expect(prefix + "v2_clock", ["cell_key", "col_version", "ts"] + origin)
        try expect(prefix + "v2_pks", ["__crsql_key", "cl"] + (isByRowid ? [] : key) + (isHashed ? ["hashed_pk"] : []))
        try expect(prefix + "v2_tombstones", ["cl", "ts"] + origin + (isHashed ? ["hashed_pk"] : key))
        if isHashed { try expect(prefix + "v2_tombstone_pks", ["hashed_pk"] + key) }
        return .second(isHashed: isHashed, isByRowid: isByRowid)
    }

    /// Requires exactly these columns, because an additional one might change the meaning of the others.
    private func expect(_ table: String, _ columns: [String]) throws(StoreError) {
        guard let found = try listing.shape(of: table)?.columns.map(\.name) else { throw unknown("it has no table \(table)") }
        guard found.map(folded).sorted() == columns.map(folded).sorted() else {
            throw unknown("its table \(table) has the columns (\(found.joined(separator: ", ")))")
        }
    }
}
