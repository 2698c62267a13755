import PatinaAccess
import PatinaIO
import PatinaProtocol
import PatinaStore

/// Maintains the row count and size of each table in the background, so that requests for statistics do not wait for a scan.
///
/// Rows are counted once and then tracked from commits. A table is scanned again only if statistics are requested, it has changed, and
/// enough time has passed to keep all scans within 0.2 % of one CPU. The thread exists only during a scan.
final class TableCensus: Sendable {
    enum Limits {
        /// The minimum interval between two scans of a table.
        static let rest = Duration.seconds(10)
        /// The interval before a large table is recounted, if it was not written to during its last count.
        static let longRest = Duration.seconds(86_400)
        /// The interval before the next count or measurement, as a multiple of the time that the last one took.
        static let restFactor = 1_000
        /// The pause after a step, as a multiple of its duration. It lets the WAL restart and leaves the disk to others.
        static let pauseFactor = 4
        /// Steps run without a pause until they add up to this.
        static let stretch = Duration.milliseconds(5)
        /// How long the first request for a table waits, which is enough for small tables.
        static let timeout = Duration.milliseconds(100)
    }

    /// The result of a scan, with the table's activity counters at that time.
    private struct Finding: Sendable {
        /// Nil if the scan failed.
        var value: UInt64?
        var table: TableActivity.Entry
        var at: Instant
        var cost: Duration
        /// True for an expensive, exact count, which commits then keep up to date.
        var isLasting = false
    }

    private struct Known: Sendable {
        var rows: Finding?
        var bytes: Finding?

        func rows(of table: TableActivity.Entry) -> UInt64? {
            guard let rows, let counted = rows.value else { return nil }
            return UInt64(clamping: Int64(clamping: counted) &+ table.sums.growth &- rows.table.sums.growth)
        }

        func hasOldRows(_ table: TableActivity.Entry) -> Bool {
            rows.map { $0.value == nil || $0.table.sums.changes != table.sums.changes } ?? true
        }

        func hasOldBytes(_ table: TableActivity.Entry) -> Bool {
            bytes.map { $0.value == nil || $0.table.sums.changes != table.sums.changes || $0.table.shape != table.shape } ?? true
        }
    }

    private struct Job: Sendable {
        let name: String
        let counts: Bool
        let measures: Bool
    }

    private struct State: Sendable {
        var known: [String: Known] = [:]
        var rates: ChangeRates
        /// Completed when the thread has closed its connection; nil while no thread runs.
        var round: OneShot<Void>?
        var isStopping = false
        var checks = 0
    }

    private let source: ReaderSource
    private let wallClock: @Sendable () -> Int64
    private let rest: Duration
    private let restFactor: Int
    private let state: Monitor<State>

    /// - Parameter wallClock: nanoseconds since 1970.
    init(
        _ source: ReaderSource, rest: Duration = Limits.rest, restFactor: Int = Limits.restFactor,
        wallClock: @escaping @Sendable () -> Int64
    ) {
        self.source = source
        (self.rest, self.restFactor) = (rest, restFactor)
        self.wallClock = wallClock
        state = Monitor(State(rates: ChangeRates(start: .now)))
    }

    /// The database's location, with symbolic links resolved.
    var location: StoreLocation { source.place }

    /// The number of counts and measurements so far.
    var checks: Int { state.withLock { $0.checks } }

    /// True while no scan is running.
    var isIdle: Bool { state.withLock { $0.round == nil } }

    private var entries: [TableActivity.Entry] { source.activity?.tables(now: wallClock()) ?? [] }

    /// Returns the current statistics, and starts the scans that are due for later callers.
    func tables() async -> [DatabaseStatistics.Table] {
        if let first = beginRound() { _ = await first.wait(atMost: Limits.timeout) }
        let entries = entries
        return state.withLock { state in
            let rates = state.rates.perSecond(entries.map { ($0.name, $0.sums.changes) }, now: .now)
            return zip(entries, rates).map { entry, rate in
                var table = DatabaseStatistics.Table(name: entry.name)
                if let known = state.known[entry.name], known.rows?.table.life == entry.life {
                    (table.rows, table.bytes) = (known.rows(of: entry), known.bytes?.value)
                }
                (table.changes, table.changesPerSecond) = (entry.sums.changes, rate)
                (table.localCells, table.remoteCells, table.conflicts) = (
                    entry.sums.localCells, entry.sums.remoteCells, entry.sums.conflicts
                )
                table.lastWriter = entry.lastWriter
                table.lastWritten = entry.lastWriter == nil ? nil : entry.lastWritten / 1_000_000
                return table
            }
        }
    }

    /// Starts the thread if a scan is due. Returns its completion if some table has no count yet.
    private func beginRound() -> OneShot<Void>? {
        let (entries, now) = (entries, Instant.now)
        return state.withLock { state -> OneShot<Void>? in
            guard state.round == nil, !state.isStopping else { return nil }
            let known = entries.map { entry in state.known[entry.name].flatMap { $0.rows?.table.life == entry.life ? $0 : nil } ?? Known() }
            state.known = Dictionary(zip(entries.map(\.name), known)) { first, _ in first }
            let changedTables = zip(entries, known).count { $1.hasOldRows($0) || $1.hasOldBytes($0) }
            // All changed tables share the CPU budget.
            func isDue(_ last: Finding?) -> Bool {
                last.map { now - $0.at >= max($0.isLasting ? Limits.longRest : rest, $0.cost * restFactor * changedTables) } ?? true
            }
            let jobs = zip(entries, known).map { entry, known in
                Job(
                    name: entry.name, counts: known.hasOldRows(entry) && isDue(known.rows),
                    measures: known.hasOldBytes(entry) && isDue(known.bytes))
            }.filter { $0.counts || $0.measures }
            guard !jobs.isEmpty else { return nil }
            let round = OneShot<Void>()
            state.round = round
            startThread(named: "patina-census") { [self] in
                ThreadID.current.lowerPriority()
                run(jobs)
                self.state.withLock { $0.round = nil }
                round.complete(())
            }
            return known.contains { $0.rows == nil } ? round : nil
        }
    }

    // MARK: The thread

    /// The progress of one table within a round.
    private struct Work {
        let job: Job
        var table: TableActivity.Entry?
        var count = TableSurveyor.Count()
        var cost = Duration.zero
        var steps = 0
        let began = Instant.now
    }

    /// Tables advance in turn, so that small ones do not wait for a large one.
    private func run(_ jobs: [Job]) {
        // Fails without descriptors or memory. The next request retries.
        guard let surveyor = try? source.makeSurveyor() else { return }
        defer { surveyor.close() }
        var pace = Pace(state: state)
        var works = jobs.map { Work(job: $0) }
        while !works.isEmpty {
            var unfinished: [Work] = []
            let present = Dictionary(entries.map { ($0.name, $0) }) { first, _ in first }
            for var work in works {
                guard let table = work.table ?? present[work.job.name] else { continue }
                work.table = table
                if work.job.counts {
                    let (isGoing, took) = pace.step { (try? surveyor.advance(&work.count, of: table)) != nil }
                    // CPU time understates the cost of a scan that reads from disk, so use elapsed time.
                    (work.cost, work.steps) = (work.steps == 0 ? took : Instant.now - work.began, work.steps + 1)
                    guard !pace.isStopped else { return }
                    if isGoing, !work.count.isComplete {
                        unfinished.append(work)
                        continue
                    }
                    keep(isGoing ? work.count.rows : nil, counted: table, cost: work.cost, isLarge: work.steps > 1)
                }
                if work.job.measures { measure(table, surveyor, &pace) }
                guard !pace.isStopped else { return }
            }
            works = unfinished
        }
    }

    private func keep(_ rows: UInt64?, counted before: TableActivity.Entry, cost: Duration, isLarge: Bool) {
        let after = entries.first { $0.name === before.name && $0.life == before.life } ?? before
        state.withLock { state in
            var finding = Finding(value: rows, table: before, at: .now, cost: cost)
            // Rows written during the count may or may not be in it, whereas the tracked count includes them all.
            let concurrentChanges = after.sums.changes &- before.sums.changes
            finding.isLasting = isLarge && rows != nil && concurrentChanges == 0
            if let rows, let tracked = state.known[before.name]?.rows(of: before),
                max(rows, tracked) - min(rows, tracked) <= concurrentChanges
            {
                finding.value = tracked
                if state.known[before.name]?.rows?.isLasting == true { finding.isLasting = isLarge }
            }
            state.known[before.name]?.rows = finding
            state.checks += 1
        }
    }

    private func measure(_ table: TableActivity.Entry, _ surveyor: TableSurveyor, _ pace: inout Pace) {
        let rows = state.withLock { $0.known[table.name]?.rows(of: table) }
        var (trees, cost) = pace.step { try? surveyor.trees(of: table) }
        var bytes: UInt64? = trees == nil ? nil : 0
        while let sum = bytes, let tree = trees?.popLast() {
            guard !pace.isStopped else { return }
            let (found, took) = pace.step { try? surveyor.bytes(of: tree, rows: rows) }
            (bytes, cost) = (found.map { $0 + sum }, cost + took)
        }
        state.withLock { [bytes, cost] state in
            state.known[table.name]?.bytes = Finding(value: bytes, table: table, at: .now, cost: cost)
            state.checks += 1
        }
    }

    /// Inserts the pauses between steps.
    private struct Pace {
        let state: Monitor<State>
        private(set) var isStopped = false
        private var stretch = Duration.zero

        init(state: Monitor<State>) { self.state = state }

        /// - Returns: the result and the CPU time that the step took.
        mutating func step<Result>(_ body: () -> Result) -> (Result, Duration) {
            let (began, worked) = (Instant.now, Instant.ofThread)
            let result = body()
            let cost = Instant.ofThread - worked
            stretch += Instant.now - began
            var end = Instant.now
            if stretch >= Limits.stretch { (end, stretch) = (end + min(stretch * Limits.pauseFactor, .seconds(1)), .zero) }
            isStopped =
                state.waitWithDeadline { [end] in $0.isStopping ? .done(true) : .now >= end ? .done(false) : .waiting(until: end) } ?? false
            return (result, cost)
        }
    }

    /// Stops scanning. Returns false if the connection is not closed within `duration`.
    func close(atMost duration: Duration) async -> Bool {
        let round = state.withLockBroadcasting { state in
            state.isStopping = true
            return state.round
        }
        guard let round else { return true }
        return await round.wait(atMost: duration) != nil
    }
}
