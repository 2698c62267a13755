import PatinaCore

/// The first block of a snapshot. It lists the sender's sites, tables and columns, which the other blocks refer to by number.
struct SnapshotManifest {
    struct TableHead {
        /// The table's id in the sender's key lists.
        var id: Int64
        var name: String
        /// The column names by their numbers in clock records, empty for a dropped column. Rows have their values in this order.
        var columns: [String]
        /// The summary of the collected tombstones, as in `CollectedTombstones`.
        var collected: (length: UInt64, newest: Int64)
    }

    /// The format of the blocks. It is part of `Catalog.snapshotShape`, so releases with different formats never start a transfer.
    static let format: UInt64 = 1

    var shape: UInt64
    /// The actors and their complete versions, by the sender's site numbers.
    var sites: [(actor: ActorID, complete: IntervalSet)] = []
    var tables: [TableHead] = []
    /// The declarations that are in force at the sender; nil unless it follows a shared schema.
    var declarations: [DeclaredTable]?

    /// Describes the database as the open read transaction sees it.
    init(_ clocks: ClockTables) throws(StoreError) {
        shape = clocks.catalog.snapshotShape
        if clocks.catalog.isShared { declarations = clocks.catalog.tables.compactMap(\.declaration) }
        for (site, actor) in clocks.sites.actors.enumerated() {
            sites.append((actor, try Bookkeeping.readComplete(clocks.connection, site: site)))
        }
        for table in clocks.catalog.tables {
            let collected = try CollectedTombstones(of: table, clocks.connection)
            let columns = table.columnsByRecordNumber.map { $0 < 0 ? "" : table.columns[$0].wireID }
            tables.append(TableHead(id: table.id, name: table.wireID, columns: columns, collected: (collected.length, collected.newest)))
        }
    }

    var block: [UInt8] {
        var writer = ByteWriter()
        writer.write(SnapshotSpool.Kind.head.rawValue)
        writer.write(shape)
        writer.writeVarint(UInt64(sites.count))
        for (actor, complete) in sites {
            writer.write(actor)
            writer.writeVarint(UInt64(complete.ranges.count))
            for range in complete.ranges { for end in [range.lowerBound, range.upperBound] { writer.writeVarint(end) } }
        }
        writer.writeVarint(UInt64(tables.count))
        for table in tables {
            writer.writeSignedVarint(table.id)
            writer.writeString(table.name)
            writer.writeVarint(UInt64(table.columns.count))
            for column in table.columns { writer.writeString(column) }
            writer.writeVarint(table.collected.length)
            writer.writeSignedVarint(table.collected.newest)
        }
        guard let declarations else { return writer.bytes }
        writer.writeVarint(UInt64(declarations.count))
        for bytes in declarations.map(\.encoded) {
            writer.writeVarint(UInt64(bytes.count))
            writer.write(contentsOf: bytes)
        }
        return writer.bytes
    }

    /// The most tables, and columns per table, that a manifest may name. It exceeds SQLite's own limits.
    private static let nameLimit = 1 << 16

    init(block: [UInt8]) throws(MalformedInput) {
        var reader = ByteReader(block.dropFirst())
        shape = try reader.readUInt64()
        for _ in 0..<(try reader.readCount(limit: Bookkeeping.siteLimit, of: "sites")) {
            let actor = try reader.readActor()
            var complete = IntervalSet()
            for _ in 0..<(try reader.readCount(limit: reader.remaining, of: "ranges of versions")) {
                let (first, last) = (try reader.readVarint(), try reader.readVarint())
                guard first > complete.max ?? 0, first <= last, last <= Bookkeeping.lastVersion else {
                    throw MalformedInput("versions \(first) to \(last) are not a range after the previous one")
                }
                complete.insert(first...last)
            }
            sites.append((actor, complete))
        }
        guard Set(sites.map(\.actor)).count == sites.count else { throw MalformedInput("an actor has two sites") }
        for _ in 0..<(try reader.readCount(limit: Self.nameLimit, of: "tables")) {
            var table = TableHead(id: try reader.readSignedVarint(), name: try reader.readString(), columns: [], collected: (0, 0))
            for _ in 0..<(try reader.readCount(limit: Self.nameLimit, of: "columns")) { table.columns.append(try reader.readString()) }
            table.collected = (try reader.readVarint(), try reader.readSignedVarint())
            guard table.collected.length <= CellRun.versionLimit, (0...(.max / 2)).contains(table.collected.newest) else {
                throw MalformedInput("the summary of collected tombstones of table \(table.name) is out of range")
            }
            tables.append(table)
        }
        guard !reader.isAtEnd else { return }
        declarations = []
        for _ in 0..<(try reader.readCount(limit: Self.nameLimit, of: "declarations")) {
            declarations?.append(try DeclaredTable(encoded: Array(try reader.readBytes())))
        }
    }

    /// For a block of rows, tombstones or held values, the index of its table in `tables` and the offset of its records.
    func table(of block: [UInt8]) throws(StoreError) -> (place: Int, first: Int) {
        var reader = ByteReader(block.dropFirst())
        guard let place = try? reader.readVarint(), place < UInt64(tables.count) else {
            throw .damagedSnapshot("a block names an unknown table")
        }
        return (Int(place), block.count - reader.remaining)
    }
}

extension Catalog {
    /// A hash that is equal for two databases if rows and clocks mean the same in both. It covers tables, keys, columns, affinities and
    /// defaults, regardless of order and letter case. Indexes and constraints may differ between nodes.
    var snapshotShape: UInt64 { snapshotShape { _ in true } }

    /// The hash of only some tables. Apart from `SnapshotManifest.format`, it is the sum of one term per table.
    ///
    /// - Parameter isIncluded: is given a table's name in lower case.
    func snapshotShape(of isIncluded: (String) -> Bool) -> UInt64 {
        var sum = Fingerprint(high: 0, low: SnapshotManifest.format)
        // The control tables are created on demand.
        for table in tables where !ControlTable.includes(table.name) && isIncluded(folded(table.wireID)) {
            var hasher = Fingerprint.Hasher(seed: UInt64(table.keying.rawValue))
            hasher.combine(folded(table.wireID))
            for key in table.keyColumns { hasher.combine("\(folded(key.wireID)) \(key.affinity.typeName)") }
            sum += hasher.finish()
            for column in table.columns {
                var (hasher, standard) = (hasher, [UInt8]())
                hasher.combine("\(folded(column.wireID)) \(column.affinity.typeName)")
                ValueCodec.append(column.defaultValue ?? .null, to: &standard)
                hasher.combine(standard)
                sum += hasher.finish()
            }
        }
        return sum.low
    }

    /// The hash without the built-in tables, which a receiver creates if the snapshot has them. It differs from every `snapshotShape`, so
    /// that it never matches the request of a release that would not create them, or that has other built-in tables.
    func snapshotShape(besides builtIn: BuiltInTables) -> UInt64 {
        var hasher = Fingerprint.Hasher(seed: snapshotShape { builtIn.entry(named: $0) == nil })
        for name in builtIn.entries.map(\.name).sorted() { hasher.combine(name) }
        return hasher.finish().low
    }

    /// Throws unless the snapshot has the same tables as this database. It may lack built-in tables.
    func checkTables(of head: SnapshotManifest, _ builtIn: BuiltInTables) throws(StoreError) {
        let names = BytewiseSet(head.tables.map { folded($0.name) })
        guard head.shape == snapshotShape(of: { names.contains($0) || builtIn.entry(named: $0) == nil }) else {
            throw .snapshotRefused("the snapshot has different tables or columns")
        }
    }
}

extension ClockTables {
    /// Throws unless the tables and their clocks hold the entire effect of the complete versions. A snapshot carries nothing else, and
    /// replaces nothing else.
    ///
    /// - Parameter isReceiver: waiting updates are allowed, because a receiver merges its own versions again.
    func checkSnapshotPreconditions(isReceiver: Bool = false) throws(StoreError) {
        guard catalog.lost.isEmpty else { throw .snapshotRefused("another program has dropped or renamed a replicated table") }
        guard try PauseSwitches.read(connection, catalog).isEmpty else { throw .snapshotRefused("a table is paused") }
        for (rows, reason) in [
            ("__patina_thin", "versions lack cells of dropped tables or columns"),
            ("__patina_cleanup WHERE instr(name, '\(Table.stagedPrefix)') <> 1", "dropped tables or columns are still being removed"),
            // After a change of type, converted values are held for good. The snapshots of a shared schema therefore carry held values.
            ("__patina_held WHERE NOT \(catalog.isShared)", "the database has held values"),
            ("__patina_held_rows WHERE NOT \(isReceiver) OR reason <> '\(HeldTotals.waitingReason)'", "the database has held rows"),
        ] where try connection.integer("SELECT EXISTS (SELECT 1 FROM \(rows))") != 0 {
            throw .snapshotRefused(reason)
        }
    }
}
