import PatinaCore
import PatinaStore

/// A followed query that runs whole on a thread and a connection of its own, because it takes too long for the thread of all others.
///
/// It sees the database a little later than the turn that asked for it. That does no harm: what was committed in between touches the query
/// once more, and a run that finds nothing new tells nobody.
public struct LongRun: Sendable {
    /// Names it in `Subscriptions.finish`.
    public let number: UInt64
    /// It is ended when it takes longer.
    public let timeLimit: Duration
    let sql: String
    let parameters: [Value]
    let layout: RowLayout
    /// The schema for which `sql` was written.
    let schema: Int64
    /// Of the memory that all results have together.
    let share: ResultRoom.Share

    /// Runs the query. Blocks.
    ///
    /// - Parameter isOver: asked again and again; true when nobody wants the result any more, or when the time is over.
    public func perform(on readers: ReaderSource, isOver: @escaping () -> Bool) -> LongRunResult {
        share.begin()
        do throws(StoreError) {
            let evaluation = try readers.makeEvaluation(sortsOnDisk: true)
            defer { evaluation.close() }
            try evaluation.openSnapshot()
            defer { evaluation.closeSnapshot() }
            // Columns may be others now. The next turn hears of that, too.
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
            return LongRunResult(outcome: .failed(share.judged(error)))
        }
    }
}

/// What came of a `LongRun`.
public struct LongRunResult: Sendable {
    enum Outcome {
        case found([FoundRow], ResultRoom.Share)
        case schemaChanged
        case failed(StoreError)
    }

    let outcome: Outcome
}

/// Runs queries that take long, each on a thread of its own, a few at a time. The others wait.
public protocol LongRuns: AnyObject, Sendable {
    /// Runs the query; `Subscriptions.finish` is to be called then, on the thread that follows.
    func begin(_ run: LongRun)

    /// Nobody wants the result any more. `finish` may be called all the same.
    func cancel(_ number: UInt64)
}

/// Which columns of a run are the result's, and which are keys.
struct RowLayout {
    /// Columns of the result.
    var visible: Int
    /// Those of the first table's key behind them, then those of the other tables' keys.
    var partition: Int
    var others: Int

    /// Reads all rows of a statement whose parameters are bound.
    ///
    /// - Parameter hasRoom: for so many bytes; who finds more is refused.
    func rows(
        of statement: PreparedStatement, _ connection: EvaluationConnection, while hasRoom: (Int) -> Bool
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
                guard hasRoom(bytes) else {
                    throw .tooLarge(message: "the results of followed queries take too much memory with this one: ask for fewer rows")
                }
                rows.append(row)
            }
        }
        guard !readsClock else {
            throw .statementRefused(
                message: "the query depends on the time at which it runs, so it cannot be followed: compare with a parameter instead",
                sql: "")
        }
        return rows
    }
}
