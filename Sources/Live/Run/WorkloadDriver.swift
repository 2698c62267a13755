import PatinaClient
import PatinaProtocol
import PatinaSim
import Synchronization

/// An open-loop load generator: it sends each planned transaction when it is due, without waiting for earlier responses.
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
        /// The agent committed it during this time, through a front end that names no version.
        case committed(ClosedRange<Instant>)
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
        var tally: WorkloadTally
    }

    private let clients: [SQLClient]
    private let services: [LiveServiceHost]
    private let clocks: AgentClocks
    private let result: Mutex<Result>

    init(scenario: Scenario, clients: [SQLClient], services: [LiveServiceHost], clocks: AgentClocks) {
        self.clients = clients
        self.services = services
        self.clocks = clocks
        result = Mutex(Result(tally: WorkloadTally(scenario)))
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
        var outcome = Outcome.refused
        result.withLock { $0.tally.sent(transaction) }
        do {
            guard let done = try await perform(transaction, zero: zero) else { return }
            outcome = done
        } catch {
            if case RequestError.unknown = error { outcome = .unknown }
            let failure = (error as? RequestError)?.failure ?? SQLFailure(.temporary, "\(error)")
            result.withLock { $0.tally.refused(transaction, at: .zero + (Monotonic.now - zero), failure) }
        }
        result.withLock { $0.entries.append(Entry(transaction: transaction, outcome: outcome, wasCancelled: Task.isCancelled)) }
    }

    /// Returns nil if the client of a `sql` workload found no row, and so wrote nothing.
    private func perform(_ transaction: PlannedTransaction, zero: Instant) async throws -> Outcome? {
        if let request = transaction.request {
            let sent = Monotonic.now
            try await services[transaction.node].perform(request.operation)
            result.withLock { $0.tally.done(transaction, changed: true) }
            return .committed(sent...Monotonic.now)
        }
        guard let own = transaction.own else { return try await execute(transaction.statements, of: transaction) }
        let client = clients[transaction.node]
        func moment() -> SQLWorkloadTransaction.Moment {
            SQLWorkloadTransaction.Moment(wall: clocks.wall(of: transaction.node), now: .zero + (Monotonic.now - zero))
        }
        var answer: QueryAnswer?
        if let query = own.query(at: moment()) {
            answer = try await client.query(query, timeout: Bounds.answer)
            guard answer?.rows.isEmpty == false else {
                result.withLock { $0.tally.done(transaction, changed: false) }
                return nil
            }
            try await think(own)
        }
        let (dialogue, sent) = (SQLDialogue(own, after: answer), Monotonic.now)
        do { try dialogue.demandColumns() } catch { throw RequestError(error) }
        let hasWritten: Bool
        if let begin = own.workload.begin {
            hasWritten = try await converse(dialogue, begin: begin, with: client, at: moment)
        } else if client.dialect == .postgres {
            let sql = dialogue.statements(at: moment()).map(client.text).joined(separator: "\n;")
            hasWritten = try await client.run(sql, timeout: Bounds.answer).hasWritten
        } else {
            return try await execute(dialogue.statements(at: moment()), of: transaction)
        }
        result.withLock { $0.tally.done(transaction, changed: hasWritten) }
        return hasWritten ? .committed(sent...Monotonic.now) : .acknowledged(actor: nil, version: nil, rows: [])
    }

    private func execute(_ statements: [Statement], of transaction: PlannedTransaction) async throws -> Outcome {
        let reply = try await clients[transaction.node].execute(
            statements, confirmations: transaction.confirmations, timeout: Bounds.answer)
        result.withLock { $0.tally.done(transaction, changed: reply.version != nil) }
        let rows = zip(transaction.rows, reply.results).filter { $0.1.rowsAffected > 0 }.map(\.0)
        return .acknowledged(actor: reply.actor, version: reply.version, rows: rows)
    }

    /// Runs an interactive transaction, and returns whether it committed a write.
    private func converse(
        _ start: SQLDialogue, begin: String, with client: SQLClient, at moment: () -> SQLWorkloadTransaction.Moment
    ) async throws(RequestError) -> Bool {
        let deadline = Monotonic.now + Bounds.answer + start.remainingThink
        return try await client.withSession(until: deadline) { session throws(RequestError) in
            var (dialogue, hasWritten) = (start, false)
            func next() throws(RequestError) -> Statement? { do { return try dialogue.next(at: moment()) } catch { throw .init(error) } }
            try await session.run(begin, until: deadline)
            while let statement = try next() {
                let reply = try await session.run(client.text(of: statement), until: deadline)
                dialogue.record(reply.answer)
                hasWritten = hasWritten || reply.hasWritten
                if !dialogue.isFinished { try await think(dialogue.client) }
            }
            try await session.run(dialogue.isAbandoned ? "ROLLBACK" : "COMMIT", until: deadline)
            return hasWritten && !dialogue.isAbandoned
        }
    }

    private func think(_ client: SQLWorkloadTransaction) async throws(RequestError) {
        do { try await Monotonic.sleep(until: Monotonic.now + client.think) } catch { throw .unknown("the run has ended") }
    }
}
