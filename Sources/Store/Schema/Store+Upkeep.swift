import CSQLite
import PatinaCore

/// What one step of `Store.upkeep` did.
public struct StoreUpkeep: Hashable, Sendable {
    /// For the node's copy of the ledger.
    public var changes: [LedgerChange] = []
    /// Another step has something to do.
    public var hasMore = false

    public init() {}
}

/// Where a pass over the waiting versions stands. They are tried in the order in which they were written: where deletions are forgotten, a
/// row that was deleted and inserted anew is told from its former self by that alone.
struct WaitingPlace: Hashable {
    static let start = WaitingPlace(written: .min, site: -1, version: 0)

    /// As a database has it.
    var written: Int64
    var site: Int
    var version: UInt64
}

/// What there is to do for `Store.upkeep`. After opening a database it is assumed that there is something.
struct UpkeepState {
    /// In the order in which they are done.
    enum Work: CaseIterable { case waiting, held, cleanup }

    /// What comes first, if there is any of it. Behind a step that failed it is the turn of the others: a full disk may get room by them.
    var turn = Work.waiting
    /// The waiting version that was tried last; nil when all of them were tried with the present schema.
    var retried: WaitingPlace? = .start
    /// In this pass over them, some fitted the schema and were not merged all the same; and others were merged.
    var hasFailed = false
    var hasMerged = false
    /// The step of some has failed, as on a full disk. They are tried again when the others were.
    var hasPassedOver = false
    /// Where the pass over what no table takes stands; nil when all of it was tried with the present schema.
    var held: HeldCursor? = HeldCursor()
    var mayHaveCleanup = true
    /// Versions were refused for want of a table or column, and peers can bring them again.
    var hasRefused = false
    /// The schema has changed since.
    var mayTakeRefused = false

    static let nothing = UpkeepState(retried: nil, held: nil, mayHaveCleanup: false)

    /// All work, beginning with what has its turn.
    var turns: [Work] {
        let start = Work.allCases.firstIndex(of: turn) ?? 0
        return Array(Work.allCases[start...] + Work.allCases[..<start])
    }

    mutating func schemaChanged() {
        turn = .waiting
        retried = .start
        held = HeldCursor()
        mayHaveCleanup = true
        mayTakeRefused = hasRefused
    }
}

extension Store {
    /// True when `upkeep` has something to do: right after opening, after the schema changed, and after a table was resumed.
    public var needsUpkeep: Bool { upkeepState.retried != nil || upkeepState.held != nil || upkeepState.mayHaveCleanup || arePausesDue }

    /// Does a bounded part of what a change of the schema leaves to be done, in one short transaction: merges versions that waited for
    /// it, then clears away what was dropped. To be called whenever there is nothing better to do, until it says that there is no more.
    /// When it is cut off by a crash, it goes on after the next start.
    public func upkeep() throws(StoreError) -> StoreUpkeep {
        try checkUsable()
        var done = StoreUpkeep()
        let turns = upkeepState.turns
        for (place, work) in turns.enumerated() {
            do throws(StoreError) {
                guard let changes = try takeStep(of: work) else { continue }
                done.changes = changes
            } catch {
                upkeepState.turn = turns[(place + 1) % turns.count]
                throw error
            }
            break
        }
        if upkeepState.mayTakeRefused {
            done.changes.append(.schemaChanged)
            (upkeepState.hasRefused, upkeepState.mayTakeRefused) = (false, false)
        }
        if heldValues == 0, upkeepState.held?.isThorough == false { upkeepState.held = nil }
        done.hasMore = needsUpkeep
        return done
    }

    /// Nil when there is nothing of that kind to do.
    private func takeStep(of work: UpkeepState.Work) throws(StoreError) -> [LedgerChange]? {
        switch work {
        case .waiting:
            if let changes = try resumeTables() { return changes }
            guard let last = upkeepState.retried else { return nil }
            if last == .start { waitingReasons = WaitingReasons() }
            return try sparingResumed { () throws(StoreError) in try retryWaiting(after: last) }
        case .held:
            guard let cursor = upkeepState.held, heldValues > 0 || cursor.isThorough else { return nil }
            upkeepState.held = try retryHeld(cursor)
        case .cleanup:
            guard upkeepState.mayHaveCleanup else { return nil }
            try cleanUp()
        }
        return []
    }

    /// Versions that are tried in one step.
    private static let retriedVersions = 32
    /// Bytes of theirs, unless one alone has more.
    private static let retriedBytes: Int64 = 4 << 20
    /// Rows that are deleted, or clock records that are looked at, in one step.
    private static let cleanedRows = 500
    /// The same of a copy that was given up: its rows are in no index, and what comes in its place needs the room.
    private static let cleanedStagedRows = 16_384
    /// Rows that are deleted at once, and free pages after which a step ends: rows may have megabytes, each in hundreds of pages.
    private static let portionRows = 4
    private static let freedPages: Int64 = 1_024

    private func retryWaiting(after last: WaitingPlace) throws(StoreError) -> [LedgerChange] {
        let statement = try connection.statement(
            """
            SELECT w.site, w.version, w.bytes, coalesce(
                (SELECT c.timestamp FROM __patina_chunks AS c WHERE c.site = w.site AND c.version = w.version LIMIT 1), 0) AS written
            FROM __patina_waiting AS w WHERE (written, w.site, w.version) > (?1, ?2, ?3)
            ORDER BY written, w.site, w.version LIMIT \(Self.retriedVersions)
            """
        )
        try statement.bind(1, last.written)
        try statement.bind(2, last.site)
        try statement.bind(3, last.version)
        var versions: [WaitingPlace] = []
        var bytes: Int64 = 0
        while try statement.step() {
            bytes += statement.integer(2)
            if bytes > Self.retriedBytes || crashGuard.policy.isIsolating, !versions.isEmpty { break }
            versions.append(
                WaitingPlace(written: statement.integer(3), site: Int(statement.integer(0)), version: statement.unsigned(1)))
        }
        statement.reset()
        guard let end = versions.last else {
            // What was merged may be what the others needed. Each pass merges something, or has a step that fails, so there is a last one.
            let isAgain = upkeepState.hasPassedOver || upkeepState.hasFailed && upkeepState.hasMerged
            upkeepState.retried = isAgain ? .start : nil
            (upkeepState.hasFailed, upkeepState.hasMerged, upkeepState.hasPassedOver) = (false, false, false)
            return []
        }
        upkeepState.retried = end
        var batch = ApplyBatch(store: self, usesSavepoints: true)
        do throws(StoreError) {
            return try write(changesMemory: true) { () throws(StoreError) in
                context.stopCapturing()
                for place in versions { try batch.retry(site: place.site, version: place.version) }
                try batch.writeRanges()
                context.setCapturing(true)
                if !batch.completed.isEmpty { upkeepState.hasMerged = true }
                return batch.changes
            }
        } catch {
            // Where deletions are forgotten, their order alone tells a row from its former self: nothing goes before what failed.
            if !options.forgetsDeletions {
                upkeepState.hasPassedOver = true
            } else if upkeepState.retried == end {
                upkeepState.retried = last
            }
            throw error
        }
    }

    // MARK: Clean-up

    private func cleanUp() throws(StoreError) {
        let jobs = try connection.statement(
            "SELECT id, kind, name, cursor FROM __patina_cleanup WHERE instr(name, ?1) IS NOT 1 ORDER BY id LIMIT 1")
        // What has come of a copy stays for as long as the rest may come.
        try jobs.bind(1, copies.taken?.prefix.map { Value.text($0) } ?? .null)
        guard try jobs.step() else {
            upkeepState.mayHaveCleanup = false
            return
        }
        let (id, kind, name) = (jobs.integer(0), CleanupKind(rawValue: Int(jobs.integer(1))), jobs.text(2))
        let cursor = jobs.isNull(3) ? nil : jobs.value(3)
        jobs.reset()
        try write(changesMemory: true) { () throws(StoreError) in
            context.stopCapturing()
            defer { context.setCapturing(true) }
            let isDone =
                switch kind {
                case .emptyTable: try emptyTable(name)
                case .sweepClocks: try sweepClocks(name, job: id, after: cursor)
                case .findDeletedRows: try advance(id, to: try findDeletedRows(in: name, after: cursor, limit: Self.cleanedRows))
                case nil: true
                }
            if isDone { try connection.execute("DELETE FROM __patina_cleanup WHERE id = \(id)") }
        }
    }

    /// Deletes some rows of a table that is out of sight; drops it once it is empty. Returns true when it is gone.
    private func emptyTable(_ name: String) throws(StoreError) -> Bool {
        guard let shape = try connection.shape(of: name) else { return true }
        let key = shape.isWithoutRowid ? shape.keyColumns.map { quoted($0.name) }.joined(separator: ", ") : shape.rowidName ?? "rowid"
        let portion = try connection.prepareUncached(
            "DELETE FROM \(quoted(name)) WHERE (\(key)) IN (SELECT \(key) FROM \(quoted(name)) LIMIT \(Self.portionRows))")
        let enough = try connection.integer("PRAGMA freelist_count") + Self.freedPages
        let rows = name.hasPrefix(StagedTable.prefix) ? Self.cleanedStagedRows : Self.cleanedRows
        for _ in 0..<rows / Self.portionRows {
            try portion.run()
            guard sqlite3_changes64(connection.handle) == Int64(Self.portionRows) else {
                try connection.execute("DROP TABLE \(quoted(name))")
                try reloadCatalog()
                return true
            }
            if try connection.integer("PRAGMA freelist_count") >= enough { break }
        }
        return false
    }

    /// Rids some clock records of the cells of dropped columns. Returns true after the last.
    private func sweepClocks(_ name: String, job: Int64, after cursor: Value?) throws(StoreError) -> Bool {
        guard let table = catalog.table(named: name), table.recordNumbers != nil else { return true }
        let condition = cursor == nil ? "" : "WHERE key > ?1"
        let records = try connection.prepareUncached(
            "SELECT key, clock FROM \(quoted(table.clockTable)) \(condition) ORDER BY key LIMIT \(Self.cleanedRows)")
        if let cursor { try records.bind(1, cursor) }
        let update = try connection.prepareUncached("UPDATE \(quoted(table.clockTable)) SET clock = ?2 WHERE key = ?1")
        var rewritten: [(key: Value, record: [UInt8])] = []
        var last: Value?
        var count = 0
        var record: [UInt8] = []
        while try records.step() {
            count += 1
            let key = records.value(0)
            last = key
            let stored = records.blob(1)
            let decoded = try clocks.decode(stored[...], table)
            ClockRecord.encode(table.recorded(decoded.clock), hash: decoded.hash, into: &record)
            if record != stored { rewritten.append((key, record)) }
        }
        for (key, record) in rewritten {
            try update.bind(1, key)
            try update.bind(2, blob: record)
            try update.run()
        }
        return try advance(job, to: count == Self.cleanedRows ? last : nil)
    }

    /// Notes behind what a job goes on. Returns true when there is no such place: the job is done.
    private func advance(_ job: Int64, to last: Value?) throws(StoreError) -> Bool {
        guard let last else { return true }
        let progress = try connection.prepareUncached("UPDATE __patina_cleanup SET cursor = ?2 WHERE id = ?1")
        try progress.bind(1, job)
        try progress.bind(2, last)
        try progress.run()
        return false
    }
}
