import PatinaProtocol
import PatinaSimScenario
import PatinaStore

/// What the client of an interactive transaction does next.
enum LeaseStep {
    case run([Statement])
    /// Interrupts the statements while they run, and rolls back.
    case cancel([Statement])
    case commit
    case rollBack
    /// Sends nothing more. Its connection closes after twice the lease timeout.
    case abandon
}

/// The client of an interactive transaction, which holds a host's writer while it thinks.
protocol LeaseClient: AnyObject {
    /// Its `rows` describe the first statements that the client runs.
    var transaction: PlannedTransaction { get }

    /// Called with no results once the client has the writer, and then after each successful step.
    func next(after results: [StatementResult]) -> (think: Duration, step: LeaseStep)

    /// Called once, after the sync or the rollback. A failed statement ends the transaction.
    func ended(_ result: Result<TransactionOutcome, StoreError>)
}

/// Sends the statements of a built-in workload's transaction one by one. Some clients also read, and some never commit.
final class WorkloadLeaseClient: LeaseClient {
    /// Later statements are sent together, so that a large transaction does not hold the writer for long.
    private static let separateStatements = 4

    let transaction: PlannedTransaction
    private var steps: ArraySlice<(think: Duration, step: LeaseStep)>

    /// - Parameter table: the table of the transaction's first row.
    init(_ transaction: PlannedTransaction, table: WorkloadTable, think: ClosedRange<Duration>, using random: inout Random) {
        self.transaction = transaction
        let statements = transaction.statements
        var steps = statements.prefix(Self.separateStatements).map { LeaseStep.run([$0]) }
        if statements.count > steps.count { steps.append(.run(Array(statements[steps.count...]))) }
        switch random.below(32) {
        case 0..<2: steps.append(.rollBack)
        case 2..<5: steps.append(.cancel(Array(statements.prefix(1))))
        case 5: steps.append(.abandon)
        case 6..<9: steps += [.run([Statement("SELECT count(*) FROM \(WorkloadTable.quote(table.name))")]), .commit]
        default: steps.append(.commit)
        }
        self.steps = steps.map { (think: random.duration(in: think), step: $0) }[...]
    }

    func next(after results: [StatementResult]) -> (think: Duration, step: LeaseStep) { steps.removeFirst() }

    func ended(_ result: Result<TransactionOutcome, StoreError>) {}
}
