import Glibc

/// An error of the store or of its SQLite layer. The set of cases is fixed; `code` gives a finer classification.
public enum StoreError: Error, Hashable, Sendable, CustomStringConvertible {
    /// An error from SQLite: the extended result code, its message, and the statement if there is one.
    case sqlite(code: Int32, message: String, sql: String?)
    /// A schema file cannot be applied. `line` counts from 1.
    case schema(file: String, line: Int, message: String)
    /// The schema files declare something that cannot be replicated.
    case refusedSchema(SchemaRefusal)
    /// The file is not a Patina database, or is inconsistent.
    case corrupt(message: String)
    /// A query that would write.
    case notReadOnly
    /// A statement that `transact` does not run, and why.
    case statementRefused(message: String, sql: String)
    /// The parameters do not match the statement.
    case parameter(message: String, sql: String)
    /// A value or a transaction exceeds one of the `Limits`.
    case tooLarge(message: String)
    /// Another thread called `Interrupter.interrupt()`.
    case interrupted
    /// The database is overloaded or in use. The caller may try again later.
    case busy(message: String)
    /// The store or reader was closed.
    case closed

    /// Another process uses this database's actor ID, so the store takes a new one when it is next opened. This is a value, not a case, to
    /// keep exhaustive switches compiling.
    public static let identityTaken = StoreError.busy(message: "another process has this database's identity, and keeps it")

    /// True if the storage itself has failed (I/O error, corruption), but not if it ran out of memory or space.
    ///
    /// Retrying is pointless, because SQLite's in-memory state may differ from the disk. The store is unusable, and reopening the database
    /// recovers everything that was acknowledged.
    public var isFatal: Bool {
        switch self {
        case .corrupt: true
        case .sqlite(let code, _, _): [10, 11, 14, 26].contains(code & 0xFF) && !isCorruptIndex
        case .schema, .refusedSchema, .notReadOnly, .statementRefused, .parameter, .tooLarge, .interrupted, .busy, .closed: false
        }
    }

    /// True for a transient error: the query may succeed later, or with more memory or space. The result codes are BUSY, LOCKED, NOMEM,
    /// IOERR, FULL, CANTOPEN, PROTOCOL and SCHEMA.
    public var isPassing: Bool {
        switch self {
        case .busy, .interrupted: true
        case .sqlite(let code, _, _): [5, 6, 7, 10, 13, 14, 15, 17].contains(code & 0xFF)
        case .corrupt, .schema, .refusedSchema, .notReadOnly, .statementRefused, .parameter, .tooLarge, .closed: false
        }
    }

    /// The error to report for a query. A reader that cannot get a descriptor, memory or a file, or cannot read, fails only its query.
    /// Whether the database is broken is for the writer to determine.
    public var ofReader: StoreError {
        guard case .sqlite(let code, let message, _) = self else { return self }
        switch code & 0xFF {
        case 6 where code == Self.lockedVirtualTable: return .busy(message: message)
        case 7:
            return .busy(
                message:
                    "out of memory: the query needs more than is left for queries (perf.memory_mb); select less data, or try again later")
        case 10:
            return .busy(
                message: "the query could not read a file (\(message)): try again, and check the agent's log if it keeps failing")
        case 13: return .busy(message: "the query ran out of disk space (\(message)): select less data, or free up space")
        case 14:
            return .busy(
                message: "the query could not open a file (\(message)), most often because too many are open: try again later, or raise "
                    + "the limit (ulimit -n, LimitNOFILE)")
        default: return self
        }
    }

    /// True if the disk is full. The transaction was rolled back and may succeed once there is space. Reads still work.
    public var isOutOfSpace: Bool {
        if case .sqlite(let code, _, _) = self { code & 0xFF == 13 } else { false }
    }

    /// True if another process held the write lock for longer than the busy timeout.
    public var isLocked: Bool {
        if case .sqlite(let code, _, _) = self { code & 0xFF == 5 } else { false }
    }

    /// True if SQLite ran out of memory. The storage is intact.
    public var isOutOfMemory: Bool {
        if case .sqlite(let code, _, _) = self { code & 0xFF == 7 } else { false }
    }

    /// The message for a system error that keeps a file from growing; nil if there is no such error. These conditions are temporary and
    /// damage nothing.
    package static func outOfSpaceReason(_ errors: some Collection<Int32>) -> String? {
        if errors.contains(EDQUOT) { return "the disk quota is used up" }
        if errors.contains(ENOSPC) { return "the disk is full" }
        return errors.contains(EFBIG) ? "the file may not get any larger (ulimit -f, LimitFSIZE, or the file system)" : nil
    }

    public var description: String {
        switch self {
        case .sqlite(_, let message, _): message
        case .schema(let file, let line, let message): "\(file):\(line): \(message)"
        case .refusedSchema(let refusal): refusal.description
        case .corrupt(let message): message
        case .notReadOnly: "statement is not readonly"
        case .statementRefused(let message, _): message
        case .parameter(let message, _): message
        case .tooLarge(let message): message
        case .interrupted: "interrupted"
        case .busy(let message): message
        case .closed: "the store is closed"
        }
    }
}
