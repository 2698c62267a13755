import PatinaAccess
import PatinaHost
import PatinaIO
import PatinaProtocol
import PatinaStore

/// The open read-only transactions. Each has a thread and a connection of its own, so that it cannot starve the reader pool.
final class ReadSnapshots: Sendable {
    /// Further ones wait. Each belongs to a session, so `api.pg.max_connections` bounds their number.
    static let limit = 16

    private struct State: Sendable {
        var open: [TransactionMailbox] = []
        var waiting = Queue<TransactionMailbox>()
        var isStopped = false
    }

    private let state = Monitor(State())

    var isEmpty: Bool { state.withLock { $0.open.isEmpty } }

    func begin(_ mailbox: TransactionMailbox, _ readers: ReaderPool, schemas: SchemaPublisher) {
        mailbox.setWithdrawal { [self, weak mailbox] in
            let withdrawn = state.withLock { state in state.waiting.firstIndex { $0 === mailbox }.map { state.waiting.remove(at: $0) } }
            withdrawn?.end(because: .interrupted, isAnswered: true)
        }
        let isAccepted = state.withLock { state in
            if !state.isStopped { state.waiting.append(mailbox) }
            return !state.isStopped
        }
        guard isAccepted else { return mailbox.end(because: .closed, isAnswered: true) }
        guard let first = admit(after: nil) else { return }
        startThread(named: "patina-session") { [self] in
            var next: TransactionMailbox? = first
            while let mailbox = next {
                mailbox.setWithdrawal(nil)
                var session = ReadSnapshot(mailbox: mailbox)
                session.run(readers, schemas: schemas)
                next = admit(after: mailbox)
            }
        }
    }

    /// Returns the transaction that has waited longest, if there is room for it.
    private func admit(after ended: TransactionMailbox?) -> TransactionMailbox? {
        state.withLock { state in
            state.open.removeAll { $0 === ended }
            guard state.open.count < Self.limit, let next = state.waiting.popFirst() else { return nil }
            state.open.append(next)
            return next
        }
    }

    /// Rolls all of them back, and returns their number.
    @discardableResult
    func endAll(because reason: StoreError) -> Int {
        let open = state.withLock { state in
            if reason == .closed { state.isStopped = true }
            defer { state.waiting.removeAll() }
            return state.open + state.waiting
        }
        for mailbox in open {
            mailbox.end(because: reason, isAnswered: false)
            mailbox.rollBack()
        }
        return open.count
    }
}

/// Runs the requests of one read-only transaction.
private struct ReadSnapshot {
    /// How often a snapshot is taken while the schema keeps changing.
    private static let attempts = 16

    let mailbox: TransactionMailbox
    /// The queries whose sinks are full.
    private var suspended: [RunningQuery] = []

    init(mailbox: TransactionMailbox) { self.mailbox = mailbox }

    mutating func run(_ readers: ReaderPool, schemas: SchemaPublisher) {
        do throws(StoreError) {
            let connection = try ReaderConnection(readers.source, watchdog: readers.watchdog)
            defer { connection.close(readers.watchdog) }
            let endSnapshot = try hold(connection, readers.source.activity, schemas)
            defer {
                for query in suspended { finish(query, mailbox.abortion ?? .interrupted) }
                endSnapshot()
            }
            try serve(connection)
        } catch {
            mailbox.end(because: error.ofReader, isAnswered: false)
        }
    }

    /// Takes a snapshot during which the schema did not change, and publishes that schema.
    private func hold(_ connection: ReaderConnection, _ activity: TableActivity?, _ schemas: SchemaPublisher) throws(StoreError)
        -> () -> Void
    {
        for _ in 0..<Self.attempts {
            let schema = schemas.current
            mailbox.publish(activity?.counts)
            let end = try connection.beginSnapshot()
            var isCurrent = false
            defer { if !isCurrent { end() } }
            isCurrent = try schemas.awaitRevision(of: activity) == schema.revision
            guard isCurrent else { continue }
            mailbox.publish(schema)
            return end
        }
        throw .outdatedPlan
    }

    private mutating func serve(_ connection: ReaderConnection) throws(StoreError) {
        while let request = try mailbox.next(until: .now + LeaseBudget.idleLimit, entering: connection.gate) {
            switch request {
            case .run(let statements, let timeout, _, let answer):
                let result = Result { () throws(StoreError) in
                    try statements.map { statement throws(StoreError) in try collect(statement, timeout, connection) }
                }
                mailbox.finishRequest()
                answer(result.mapError(\.ofReader))
            case .query(let query):
                query.connection = connection
                advance(query)
            case .resume(let query, let isCancelled):
                let index = suspended.firstIndex { $0 === query }
                if let index { suspended.remove(at: index) }
                if index != nil, !isCancelled { advance(query) } else { mailbox.finishRequest() }
                if index != nil, isCancelled { finish(query, .interrupted) }
            case .commit(_, let answer):
                mailbox.end(because: .closed, isAnswered: true)
                return answer(.success(TransactionOutcome(results: [], version: nil, timestamp: HybridTimestamp(ntp64: 0), chunks: [])))
            }
        }
        throw LeaseBudget.idleError
    }

    private mutating func advance(_ query: RunningQuery) {
        let result = Result { [mailbox] () throws(StoreError) in
            try QueryMemory.counted { () throws(StoreError) in try query.advance { mailbox.post(.resume(query, isCancelled: false)) } }
        }
        mailbox.finishRequest()
        switch result {
        case .success(let isOver): if isOver { finish(query, nil) } else { suspended.append(query) }
        case .failure(let error): finish(query, error.ofReader)
        }
    }

    private func finish(_ query: RunningQuery, _ error: StoreError?) {
        _ = query.finish()
        query.sink.close(error)
    }

    private func collect(_ statement: Statement, _ timeout: Duration?, _ connection: ReaderConnection) throws(StoreError) -> StatementResult
    {
        connection.gate.allow(timeout, for: statement.sql)
        let reader = connection.reader
        let rows = try QueryMemory.counted { () throws(StoreError) in
            try reader.interrupter.watching { () throws(StoreError) in
                let cursor = try connection.prepare(statement, by: mailbox.bearer)
                var (rows, bytes) = (ReturnedRows(columns: cursor.columns, rows: []), 0)
                while let row = try cursor.next() {
                    bytes += row.reduce(0) { $0 + 16 + $1.contentBytes }
                    guard bytes <= ReturnedRows.byteLimit else {
                        throw .tooLarge(message: "the statement returns more than \(ReturnedRows.byteLimit >> 20) MiB: select fewer rows")
                    }
                    rows.rows.append(row)
                }
                return rows
            }
        }
        return StatementResult(rowsAffected: 0, duration: .zero, rows: rows)
    }
}
