import PatinaHost
import PatinaPostgresTypes

/// The counters of the sequences that one transaction has created or restarted.
///
/// Each such statement adds a counter, which hides the earlier ones of its sequence. A rollback to a savepoint removes the later counters,
/// and, as in PostgreSQL, does not undo `nextval` or `setval` on those that remain.
struct SequenceChanges {
    static let limit = 65_536

    private var counters: [PendingCounter] = []
    /// The position of each sequence's last counter, by key.
    private var positions: [String: Int] = [:]

    var count: Int { counters.count }

    subscript(key: String) -> PendingCounter? { positions[key].map { counters[$0] } }

    mutating func add(_ counter: PendingCounter) throws {
        guard count < Self.limit else { throw PostgresError("54000", "a transaction may create or restart \(Self.limit) sequences") }
        positions[counter.sequence.key] = count
        counters.append(counter)
    }

    /// Returns nil if the sequence has no counter here.
    mutating func update<Result>(_ key: String, _ change: (inout PendingCounter) throws -> Result) rethrows -> Result? {
        guard let position = positions[key] else { return nil }
        return try change(&counters[position])
    }

    mutating func rollBack(to count: Int) {
        guard count < counters.count else { return }
        counters.removeSubrange(count...)
        positions = Dictionary(counters.enumerated().map { ($1.sequence.key, $0) }, uniquingKeysWith: max)
    }
}
