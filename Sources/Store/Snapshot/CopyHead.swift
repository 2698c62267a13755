import PatinaCore

/// The first block of a copy: what the numbers in the others stand for.
struct CopyHead {
    struct TableHead {
        /// As key lists have it.
        var id: Int64
        var name: String
        /// By the numbers that clock records know them by; empty for one that was dropped. Rows have their values in this order.
        var columns: [String]
        /// As `CollectedTombstones`.
        var collected: (length: UInt64, newest: Int64)
    }

    /// Of the blocks. It goes into `Catalog.copyShape`, so that builds which differ in it never begin a copy.
    static let format: UInt64 = 1

    var shape: UInt64
    /// By the giver's site numbers.
    var sites: [(actor: ActorID, complete: IntervalSet)] = []
    var tables: [TableHead] = []

    /// Of the snapshot that is open.
    init(_ clocks: ClockTables) throws(StoreError) {
        shape = clocks.catalog.copyShape
        for (site, actor) in clocks.sites.actors.enumerated() {
            sites.append((actor, try Bookkeeping.readComplete(clocks.connection, site: site)))
        }
        for table in clocks.catalog.tables {
            let collected = try CollectedTombstones(of: table, clocks.connection)
            let columns = table.columnsByRecordNumber.map { $0 < 0 ? "" : table.columns[$0].name }
            tables.append(TableHead(id: table.id, name: table.name, columns: columns, collected: (collected.length, collected.newest)))
        }
    }

    var block: [UInt8] {
        var writer = ByteWriter()
        writer.write(CopySpool.Kind.head.rawValue)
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
        return writer.bytes
    }

    /// Tables, and columns of one, that a head may name: more than SQLite has.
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
                    throw MalformedInput("versions \(first) to \(last) are no range behind the one before")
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
                throw MalformedInput("what was forgotten of table \(table.name) is out of all bounds")
            }
            tables.append(table)
        }
    }

    /// Of a block of rows or tombstones: the place of its table here, and where its records begin.
    func table(of block: [UInt8]) throws(StoreError) -> (place: Int, first: Int) {
        var reader = ByteReader(block.dropFirst())
        guard let place = try? reader.readVarint(), place < UInt64(tables.count) else { throw .damagedCopy("a block is of no table") }
        return (Int(place), block.count - reader.remaining)
    }
}

extension Catalog {
    /// Equal where rows and clocks of one database mean the same in another: the same tables, keys, columns, affinities and defaults, in
    /// whatever order they came and however they are spelled. Indexes and constraints are each node's own.
    var copyShape: UInt64 {
        var sum = Fingerprint(high: 0, low: CopyHead.format)
        // A database gets the table of pauses when it needs it.
        for table in tables where table.name != PauseSwitches.table {
            var hasher = Fingerprint.Hasher(seed: UInt64(table.keying.rawValue))
            hasher.combine(folded(table.name))
            for key in table.keyColumns { hasher.combine("\(folded(key.name)) \(key.affinity.typeName)") }
            sum += hasher.finish()
            for column in table.columns {
                var (hasher, standard) = (hasher, [UInt8]())
                hasher.combine("\(folded(column.name)) \(column.affinity.typeName)")
                ValueCodec.append(column.defaultValue ?? .null, to: &standard)
                hasher.combine(standard)
                sum += hasher.finish()
            }
        }
        return sum.low
    }
}

extension ClockTables {
    /// Throws unless the tables and their clocks are all that the complete versions have left. A copy has nothing else, and would take
    /// the place of nothing else.
    func checkPlainForCopy() throws(StoreError) {
        guard catalog.lost.isEmpty else { throw .noCopy("another program has dropped or renamed a replicated table") }
        guard try PauseSwitches.read(connection, catalog).isEmpty else { throw .noCopy("a table is paused") }
        for (rows, reason) in [
            ("__patina_thin", "versions lack what was dropped from the schema"),
            ("__patina_cleanup WHERE instr(name, '\(Table.stagedPrefix)') <> 1", "what was dropped from the schema is being cleared away"),
            ("__patina_held", "values are held beside their tables"), ("__patina_held_rows", "rows are held beside their tables"),
        ] where try connection.integer("SELECT EXISTS (SELECT 1 FROM \(rows))") != 0 {
            throw .noCopy(reason)
        }
    }
}
