import PatinaClient
import PatinaProtocol
import PatinaSim
import Synchronization

/// An open-loop load generator: it sends each planned transaction over HTTP when it is due, without waiting for earlier responses.
final class WorkloadDriver: Sendable {
    enum Bounds {
        /// The maximum number of transactions in flight.
        static let outstanding = 4_096
        /// A transaction that is sent later than this after its time is late.
        static let lateness: Duration = .milliseconds(10)
        /// The response timeout.
        static let answer: Duration = .seconds(30)
    }

    /// What became of a transaction.
    enum Outcome: Sendable {
        /// The agent committed it as this version, which is nil if nothing changed. `rows` are the changed rows.
        case acknowledged(actor: ActorID?, version: UInt64?, rows: [RowWrite])
        /// The transaction was refused before it began.
        case refused
        /// The connection broke before the response, so it may or may not be committed.
        case unknown
    }

    struct Entry: Sendable {
        let transaction: PlannedTransaction
        let outcome: Outcome
        /// True if the run ended before the response arrived.
        var wasCancelled = false
    }

    struct Result: Sendable {
        var entries: [Entry] = []
        /// Transactions that were sent later than they should have been.
        var late = 0
        var lateness = Histogram()
        var tally: SQLWorkloadTally
    }

    private let addresses: LoopbackPlan
    private let clocks: AgentClocks
    private let result: Mutex<Result>

    init(scenario: Scenario, addresses: LoopbackPlan, clocks: AgentClocks) {
        self.addresses = addresses
        self.clocks = clocks
        result = Mutex(Result(tally: SQLWorkloadTally(scenario)))
    }

    /// What is known so far.
    var results: Result { result.withLock { $0 } }

    /// Runs until all transactions are answered, or until the task is cancelled.
    func run(_ plan: [LivePlan.DueTransaction], zero: Instant) async {
        await withTaskGroup(of: Void.self) { group in
            var outstanding = 0
            for due in plan {
                let time = zero + (due.at - .zero)
                do { try await Monotonic.sleep(until: time) } catch { return }
                noteSent(Monotonic.now - time)
                while outstanding >= Bounds.outstanding, await group.next() != nil { outstanding -= 1 }
                outstanding += 1
                group.addTask { await self.send(due.transaction, zero: zero) }
            }
        }
    }

    private func noteSent(_ late: Duration) {
        result.withLock {
            $0.lateness.record(late)
            if late > Bounds.lateness { $0.late += 1 }
        }
    }

    private func send(_ transaction: PlannedTransaction, zero: Instant) async {
        var client = AgentClient(address: addresses.bound(transaction.node))
        client.timeout = Bounds.answer
        // Simulated clients do not retry either.
        client.retries = 0
        var options = ExecuteOptions()
        options.retries = 0
        if transaction.confirmations > 0 { options.wait = .nodes(transaction.confirmations) }
        let outcome: Outcome
        do throws(AgentClientError) {
            guard let statements = try await statements(of: transaction, client, zero: zero) else { return }
            let reply = try await client.execute(statements, options: options)
            if let own = transaction.own { result.withLock { $0.tally.done(own, changed: reply.version != nil) } }
            let rows = zip(transaction.rows, reply.results).filter { $0.1.rowsAffected > 0 }.map(\.0)
            outcome = .acknowledged(actor: reply.actor, version: reply.version, rows: rows)
        } catch {
            if let own = transaction.own, let reason = error.rejection {
                result.withLock { $0.tally.refused(own, by: transaction.node, at: .zero + (Monotonic.now - zero), reason) }
            }
            switch error {
            case .refused, .unreachable, .misuse: outcome = .refused
            case .broken, .malformed, .lost, .cancelled: outcome = .unknown
            }
        }
        result.withLock { $0.entries.append(Entry(transaction: transaction, outcome: outcome, wasCancelled: Task.isCancelled)) }
    }

    /// A client of a workload of kind `sql` may read and think first. Nil: it found no row, and writes nothing.
    private func statements(
        of transaction: PlannedTransaction, _ client: AgentClient, zero: Instant
    ) async throws(AgentClientError) -> [Statement]? {
        guard let own = transaction.own else { return transaction.statements }
        func moment() -> SQLWorkloadTransaction.Moment {
            SQLWorkloadTransaction.Moment(wall: clocks.wall(of: transaction.node), now: .zero + (Monotonic.now - zero))
        }
        guard let query = own.query(at: moment()) else { return own.statements(at: moment()) }
        guard let row = try await client.query(query.sql, query.parameters).first() else {
            result.withLock { $0.tally.done(own, changed: false) }
            return nil
        }
        var answer = QueryAnswer(columns: row.columns)
        answer.append(row.values)
        do { try await Monotonic.sleep(until: Monotonic.now + own.think) } catch { throw .cancelled }
        return own.statements(at: moment(), after: answer)
    }
}
