import CSQLite
import PatinaCore

/// Copies a database with SQLite's backup API, in one read transaction on the source and one write transaction on the destination. Readers
/// of the destination see the old content until the last step commits.
///
/// `VACUUM INTO` is unsuitable: it would evaluate the guard triggers, and may change the rowids that clock records refer to.
final class PageCopy {
    /// Pages that one step copies: about a megabyte.
    static let stepPages: Int32 = 256

    private let source: Connection
    private let destination: Connection
    private var handle: OpaquePointer?

    /// Begins the read transaction. Writers of the source are not blocked, but its WAL cannot be reset until the copy is done.
    init(from source: Connection, to destination: Connection) throws(StoreError) {
        self.source = source
        self.destination = destination
        try source.execute("BEGIN")
        do throws(StoreError) {
            // The snapshot is taken by the first read.
            _ = try source.integer("SELECT count(*) FROM sqlite_schema")
            handle = sqlite3_backup_init(destination.handle, "main", source.handle, "main")
            guard handle != nil else { throw destination.error(sqlite3_errcode(destination.handle), sql: nil) }
        } catch {
            source.rollBack()
            throw error
        }
    }

    deinit { abandon() }

    /// Copies up to `pages` pages. True when all are copied, and committed.
    func step(_ pages: Int32 = stepPages) throws(StoreError) -> Bool {
        guard let handle else { return true }
        let code = sqlite3_backup_step(handle, pages)
        switch code {
        case SQLITE_OK: return false
        case SQLITE_DONE:
            self.handle = nil
            let finished = sqlite3_backup_finish(handle)
            source.rollBack()
            guard finished == SQLITE_OK else { throw destination.error(finished, sql: nil) }
            return true
        default:
            let error = failure(code)
            abandon()
            throw error
        }
    }

    /// The progress in pages. Both numbers are 0 before the first step.
    var progress: CopyProgress {
        guard let handle else { return CopyProgress(done: 0, total: 0) }
        let (total, left) = (Int(sqlite3_backup_pagecount(handle)), Int(sqlite3_backup_remaining(handle)))
        return CopyProgress(done: total - left, total: total)
    }

    /// Runs to the end.
    func run(_ progressed: (CopyProgress) -> Void = { _ in }) throws(StoreError) {
        while try !step() { progressed(progress) }
    }

    private func failure(_ code: Int32) -> StoreError {
        switch code & 0xFF {
        case SQLITE_READONLY:
            .sqlite(
                code: code,
                message: "\(destination.name): this database has a different page size; move it away, so that a new one can be created",
                sql: nil)
        case SQLITE_BUSY, SQLITE_LOCKED: .busy(message: "\(destination.name): another program is writing to this database")
        case SQLITE_CORRUPT, SQLITE_NOTADB: .corrupt(message: "\(source.name): the database is damaged")
        default:
            .sqlite(
                code: code, message: "\(destination.name): \(sqlite3_errstr(code).map { String(cString: $0) } ?? "error \(code)")", sql: nil
            )
        }
    }

    private func abandon() {
        guard let handle else { return }
        self.handle = nil
        sqlite3_backup_finish(handle)
        source.rollBack()
    }
}

/// The progress of a database copy, in pages.
public struct CopyProgress: Hashable, Sendable {
    public var done: Int
    public var total: Int
}
