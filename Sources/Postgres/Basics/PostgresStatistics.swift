import Synchronization

/// The counters and health problems of the PostgreSQL port. The agent reads them from any thread.
package final class PostgresStatistics: Sendable {
    package struct Snapshot: Sendable {
        package var sessions: Int
        package var connections: [(outcome: String, count: Int)]
        package var statements: [(kind: String, count: Int)]
        package var errors: [(class: String, count: Int)]
        package var leases: Int
    }

    enum Outcome: String, CaseIterable {
        case accepted, denied, failed
        case overLimit = "over_limit"
    }

    let sessions = Atomic(0)
    let reads = Atomic(0)
    let writes = Atomic(0)
    let utilities = Atomic(0)
    let leases = Atomic(0)
    let openLeases = Atomic(0)
    let currentProblems = Mutex<[String]>([])
    private let connections = Mutex<[Outcome: Int]>([:])
    /// Only the server's own code chooses SQLSTATEs, so the number of classes is bounded.
    private let errors = Mutex<[String: Int]>([:])

    package init() {}

    func count(_ outcome: Outcome) { connections.withLock { $0[outcome, default: 0] += 1 } }
    func count(error code: String) { errors.withLock { $0[String(code.prefix(2)), default: 0] += 1 } }

    /// The transactions that hold the writer or wait for it.
    package var openLeaseCount: Int { openLeases.load(ordering: .relaxed) }

    package var problems: [String] { currentProblems.withLock { $0 } }

    package var snapshot: Snapshot {
        let outcomes = connections.withLock { $0 }
        return Snapshot(
            sessions: sessions.load(ordering: .relaxed), connections: Outcome.allCases.map { ($0.rawValue, outcomes[$0] ?? 0) },
            statements: [
                ("read", reads.load(ordering: .relaxed)), ("write", writes.load(ordering: .relaxed)),
                ("utility", utilities.load(ordering: .relaxed)),
            ],
            errors: errors.withLock { $0 }.sorted { $0.key < $1.key }.map { ($0.key, $0.value) }, leases: leases.load(ordering: .relaxed))
    }
}
