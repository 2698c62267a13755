import CSQLite
import Synchronization

/// Distinguishes a corrupt index from damaged pages, and signals the writer to rebuild the indexes. A store shares it with its readers.
///
/// SQLite reports both as plain `SQLITE_CORRUPT`. If all pages are intact, only an index can be at fault.
final class IndexAlarm: CorruptionDiagnoser, Sendable {
    /// The most checks per opening, since each reads the whole database. Beyond that, the error counts as damage.
    static let checkLimit = 10

    /// Nil when checks are disabled.
    private let path: String?
    private let checks = Atomic(0)
    private let raised = Atomic(false)

    init(_ location: StoreLocation, _ options: StoreOptions) {
        if case .file(let file) = location, !options.simulated { path = file } else { path = nil }
    }

    /// The indexes have to be rebuilt.
    var isRaised: Bool { raised.load(ordering: .relaxed) }

    func reset() { raised.store(false, ordering: .relaxed) }

    /// Refines the error of a statement that may have read an index. Returns a corrupt-index error if the pages are intact.
    func diagnose(_ error: StoreError) -> StoreError {
        guard case .corrupt = error, let path else { return error }
        if !isRaised {
            guard checks.add(1, ordering: .relaxed).newValue <= Self.checkLimit,
                QueryMemory.uncharged({ (try? Self.hasSoundPages(path)) ?? false })
            else { return error }
            raised.store(true, ordering: .relaxed)
        }
        return .corruptIndex(in: path, sql: nil)
    }

    /// Uses a connection of its own, because the one that failed is in the middle of a client's statement.
    private static func hasSoundPages(_ path: String) throws(StoreError) -> Bool {
        let connection = try Connection(.file(path), readOnly: true, userStatementLimit: 0, definesGuard: true)
        defer { connection.close() }
        connection.addBackportedFunctions()
        var check = IntegrityCheck(connection, comparesIndexes: false)
        return try check.run().isEmpty
    }
}
