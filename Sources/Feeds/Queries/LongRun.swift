import PatinaCore
import PatinaStore

/// A full run of a subscribed query on its own thread and connection, because it is too slow for the shared thread.
///
/// It sees a slightly newer snapshot than the one in which it was requested. That is harmless: the intervening commits schedule the query
/// again, and a run that finds no difference sends nothing.
public struct LongRun: Sendable {
    /// Identifies the run in `Subscriptions.finish`.
    public let number: UInt64
    /// The run is interrupted after this time.
    public let timeLimit: Duration
    let sql: String
    let parameters: [Value]
    let layout: RowLayout
    /// The schema version for which `sql` was written.
    let schema: Int64
    /// The run's reservation in the memory budget of all results.
    let share: ResultBudget.Share

    /// Runs the query, blocking the calling thread.
    ///
    /// - Parameter isOver: polled during the run. Returns true if the run is cancelled or out of time.
    public func perform(on readers: ReaderSource, isOver: @escaping () -> Bool) -> LongRunResult {
        share.begin()
        do throws(StoreError) {
            let evaluation = try readers.makeEvaluation(sortsOnDisk: true)
            defer { evaluation.close() }
            try evaluation.openSnapshot()
            defer { evaluation.closeSnapshot() }
            // The columns may have changed. The next turn sees the schema change too.
            guard try evaluation.schemaVersion() == schema else { return LongRunResult(outcome: .schemaChanged) }
            let statement = try evaluation.compile(sql)
            for offset in 0..<min(parameters.count, statement.parameterCount) { try statement.bind(Int32(offset + 1), parameters[offset]) }
            let rows = try evaluation.limitWork(to: .max, until: isOver, for: sql) { () throws(StoreError) in
                try layout.rows(of: statement, evaluation) { share.grow(to: $0) }
            }
            share.finish()
            return LongRunResult(outcome: .found(rows, share))
        } catch {
            share.giveBack()
            return LongRunResult(outcome: .failed(share.classified(error)))
        }
    }
}

/// The outcome of a `LongRun`.
public struct LongRunResult: Sendable {
    enum Outcome {
        case found([FoundRow], ResultBudget.Share)
        case schemaChanged
        case failed(StoreError)
    }

    let outcome: Outcome
}

/// Executes slow queries on separate threads, a few at a time, and queues the rest.
public protocol LongRuns: AnyObject, Sendable {
    /// Runs the query, and then calls `Subscriptions.finish` on the subscription thread.
    func begin(_ run: LongRun)

    /// Cancels a run. `finish` may still be called for it.
    func cancel(_ number: UInt64)
}

/// Says which columns of a rewritten subscription query the client sees, and which are the primary keys that the rewrite appended.
struct RowLayout {
    /// The number of visible columns.
    var visible: Int
    /// The number of key columns of the first table, and then of the other tables.
    var partition: Int
    var others: Int

    /// Reads all rows of a bound statement.
    ///
    /// - Parameter hasCapacity: whether that many bytes fit the budget. If not, the run fails.
    func rows(
        of statement: PreparedStatement, _ connection: EvaluationConnection, while hasCapacity: (Int) -> Bool
    ) throws(StoreError) -> [FoundRow] {
        var rows: [FoundRow] = []
        var bytes = 0
        let readsClock = try connection.readsClock { () throws(StoreError) in
            while try statement.step() {
                var row = FoundRow(cells: [])
                for column in 0..<visible { statement.appendValue(Int32(column), to: &row.cells) }
                for column in visible..<(visible + partition) { statement.appendValue(Int32(column), to: &row.partition) }
                for column in (visible + partition)..<(visible + partition + others) { statement.appendValue(Int32(column), to: &row.key) }
                bytes += row.cells.count + row.partition.count + row.key.count + FoundRow.overhead
                guard hasCapacity(bytes) else {
                    throw .tooLarge(message: "this query's result exceeds the memory for subscriptions: ask for fewer rows")
                }
                rows.append(row)
            }
        }
        guard !readsClock else {
            throw .statementRefused(
                message: "cannot subscribe to a query that depends on the time at which it runs: compare with a parameter instead",
                sql: "")
        }
        return rows
    }
}
