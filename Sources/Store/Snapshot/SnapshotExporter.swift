import CSQLite
import PatinaCore

/// Performs the storage tasks of a snapshot's sender: estimating, producing and reading it. It is not `Sendable`: one thread at a time may
/// use it.
package final class SnapshotExporter {
    private let location: StoreLocation
    private let scale: StoreScale
    private let builtIn: BuiltInTables
    /// The WAL size at which the agent warns. Beyond it, the snapshot should be finished as fast as possible.
    private let longLog: Int64
    private var spool: SnapshotSpool?
    /// Set while the snapshot is being produced.
    private var making: (maker: SnapshotProducer, reader: ReaderClocks)?

    /// Creates one that reads on its own connections.
    package convenience init(_ source: ReaderSource) { self.init(source.location, source.options) }

    init(_ location: StoreLocation, _ options: StoreOptions) {
        self.location = location
        scale = options.scale
        builtIn = options.builtIn
        longLog = 4 * options.logBytes
    }

    deinit { endMaking() }

    /// True if the exporter holds no snapshot, so that it can be discarded.
    package var isIdle: Bool { spool == nil }

    /// Never fails: whether the storage is broken is for the writer to find out.
    package func perform(_ task: SnapshotTask) -> SnapshotResult { perform(task, writer: nil) }

    /// - Parameter writer: reads on the writer's connection instead. That cannot keep a transaction open, so the snapshot is produced in
    ///   one step.
    func perform(_ task: SnapshotTask, writer: ClockTables?) -> SnapshotResult {
        do throws(StoreError) {
            switch task {
            case .estimate(let wants):
                return .facts(try inSnapshot(writer) { (clocks) throws(StoreError) in try facts(about: wants, clocks) })
            case .make(let isFirst):
                do throws(StoreError) { return try make(isFirst: isFirst, writer) } catch {
                    drop()
                    throw error
                }
            case .read(let offset, let count, let kept):
                guard let spool else { throw .snapshotRefused("no snapshot was produced") }
                spool.bytes.forget(before: kept)
                return .piece(try spool.bytes.read(at: offset, count: count))
            case .dropMade:
                drop()
                return .done
            case .assess, .write, .install, .dropTaken: throw .snapshotRefused("a task of the writer was given to a reader")
            }
        } catch {
            return .refused(error.description)
        }
    }

    private func make(isFirst: Bool, _ writer: ClockTables?) throws(StoreError) -> SnapshotResult {
        if isFirst {
            drop()
            let spool = SnapshotSpool(beside: location, memory: SnapshotTask.bytesInStep)
            self.spool = spool
            if writer != nil {
                try inSnapshot(writer) { (clocks) throws(StoreError) in
                    let maker = try SnapshotProducer(clocks, into: spool, blockBytes: scale.snapshotBlockBytes)
                    while try !maker.step() {}
                }
                return .made(bytes: spool.bytes.count, isWhole: true)
            }
            let (reader, clocks) = try beginReading()
            do throws(StoreError) {
                making = (try SnapshotProducer(clocks, into: spool, blockBytes: scale.snapshotBlockBytes), reader)
            } catch {
                Self.end(reader)
                throw error
            }
        }
        guard let spool, let isWhole = try making?.maker.step() else { throw .snapshotRefused("no snapshot is being produced") }
        if isWhole { endMaking() }
        return .made(bytes: spool.bytes.count, isWhole: isWhole, isUrgent: heldLogBytes > longLog)
    }

    /// The size of the WAL that the read transaction holds back. The file's size would be misleading, since it stays large after a bulk
    /// load.
    private var heldLogBytes: Int64 {
        guard let making, let index = WALIndex(making.reader.connection), index.backfilled != index.frames else { return 0 }
        return index.bytes
    }

    private func facts(about wants: [ReadRequest.Want], _ clocks: ClockTables) throws(StoreError) -> SnapshotEstimate {
        try clocks.checkSnapshotPreconditions()
        let connection = clocks.connection
        var facts = SnapshotEstimate(shape: clocks.catalog.snapshotShape, freeSpace: FileOperations.freeSpace(beside: location))
        if !builtIn.isEmpty { facts.otherShapes = [clocks.catalog.snapshotShape(besides: builtIn)] }
        if clocks.catalog.isShared { facts.otherShapes.append(SnapshotSchema.shape) }
        let pages = try connection.integer("PRAGMA page_count") - connection.integer("PRAGMA freelist_count")
        facts.databaseBytes = UInt64(clamping: pages * (try connection.integer("PRAGMA page_size")))
        // The versions are collected by id, so that overlapping requests count each only once.
        var ids = IntervalSet()
        var parts: [UInt64: UInt64] = [:]
        for want in wants {
            switch want {
            case .sequences(let actor, let version, let sequences):
                guard let site = clocks.sites.ordinal(of: actor), version <= Bookkeeping.lastVersion else { continue }
                parts[UInt64(Bookkeeping.versionID(site, version)), default: 0] += min(sequences.count, Self.cellLimit)
            case .versions(let actor, let versions):
                guard let site = clocks.sites.ordinal(of: actor), versions.lowerBound <= Bookkeeping.lastVersion else { continue }
                let last = min(versions.upperBound, Bookkeeping.lastVersion)
                ids.insert(UInt64(Bookkeeping.versionID(site, versions.lowerBound))...UInt64(Bookkeeping.versionID(site, last)))
            }
        }
        // The length of a version imported from Corrosion is unknown, so each byte of its key list counts as one cell.
        let sum = try connection.prepareUncached(
            """
            SELECT coalesce(sum(CASE last_sequence WHEN \(ImportedVersions.lastSequence)
                THEN length(keys) + (SELECT coalesce(sum(length(p.keys)), 0) FROM __patina_key_pages AS p WHERE p.id = v.id)
                ELSE min(last_sequence + 1, \(Self.cellLimit)) END), 0)
            FROM __patina_versions AS v WHERE id BETWEEN ?1 AND ?2
            """)
        func cells(_ ids: ClosedRange<UInt64>) throws(StoreError) -> UInt64 {
            try sum.bind(1, ids.lowerBound)
            try sum.bind(2, ids.upperBound)
            defer { sum.reset() }
            return try sum.step() ? UInt64(clamping: sum.integer(0)) : 0
        }
        for range in ids.ranges { facts.wantedCells += try cells(range) }
        // unordered: a sum
        for (id, count) in parts { facts.wantedCells += min(count, try cells(id...id)) }
        facts.allCells = try cells(0...UInt64(Int64.max))
        return facts
    }

    /// The most cells that one version counts for, so that no sum overflows.
    private static let cellLimit: UInt64 = 1 << 30

    // MARK: Snapshots

    private func inSnapshot<Result>(
        _ writer: ClockTables?, _ body: (ClockTables) throws(StoreError) -> Result
    ) throws(StoreError) -> Result {
        guard let writer else {
            let (reader, clocks) = try beginReading()
            defer { Self.end(reader) }
            return try body(clocks)
        }
        try writer.connection.statement(.beginReading).run()
        defer { writer.connection.rollBack() }
        return try body(writer)
    }

    /// Opens a reader without memory mapping, since each page is read once.
    private func beginReading() throws(StoreError) -> (ReaderClocks, ClockTables) {
        let reader = ReaderClocks(try Connection(location, readOnly: true, userStatementLimit: 0))
        do throws(StoreError) {
            sqlite3_busy_timeout(reader.connection.handle, scale.busyMilliseconds)
            try reader.connection.statement(.beginReading).run()
            let clocks = try reader.current()
            try clocks.refresh(fromStart: true)
            return (reader, clocks)
        } catch {
            Self.end(reader)
            throw error
        }
    }

    private static func end(_ reader: ReaderClocks) {
        reader.connection.rollBack()
        reader.close()
        reader.connection.close()
    }

    private func endMaking() {
        guard let reader = making?.reader else { return }
        making = nil
        Self.end(reader)
    }

    private func drop() {
        endMaking()
        spool = nil
    }
}
