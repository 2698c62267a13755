import Glibc

/// Why the store refused or failed.
public enum StoreError: Error, Hashable, Sendable, CustomStringConvertible {
    /// SQLite said no: an extended result code, its message, and the statement it was about when there is one.
    case sqlite(code: Int32, message: String, sql: String?)
    /// A schema file cannot be applied. `line` counts from 1.
    case schema(file: String, line: Int, message: String)
    /// Schema files declare what cannot be replicated: everything that is wrong with them, and what is accepted instead.
    case refusedSchema(SchemaRefusal)
    /// The file is not a database of ours, or contradicts itself.
    case corrupt(message: String)
    /// A query that would write.
    case notReadOnly
    /// A statement that `transact` does not run, and why.
    case statementRefused(message: String, sql: String)
    /// A parameter that does not fit the statement.
    case parameter(message: String, sql: String)
    /// A value or a transaction over a bound of `Limits`.
    case tooLarge(message: String)
    /// Another thread called `Interrupter.interrupt()`.
    case interrupted
    /// Too much waits for the database already; the caller may try again later.
    case busy(message: String)
    /// The store or reader was closed.
    case closed

    /// Another process lives under this database's identity. The next opening takes a new one. No case of its own: whoever told all of them
    /// apart before still does.
    public static let identityTaken = StoreError.busy(message: "another process has this database's identity, and keeps it")

    /// True when the storage itself is broken (I/O error, corruption), which want of memory or room is not: retrying is pointless, and
    /// what SQLite knows in memory may differ from what is on the disk. The store is of no more use; opening the database again finds
    /// everything that was acknowledged.
    public var isFatal: Bool {
        switch self {
        case .corrupt: true
        case .sqlite(let code, _, _): [10, 11, 14, 26].contains(code & 0xFF) && !isCorruptIndex
        case .schema, .refusedSchema, .notReadOnly, .statementRefused, .parameter, .tooLarge, .interrupted, .busy, .closed: false
        }
    }

    /// True when a query may well succeed later, or with more memory and room: nothing is wrong with it, nor with the data. Codes are BUSY,
    /// LOCKED, NOMEM, IOERR, FULL, CANTOPEN, PROTOCOL and SCHEMA.
    public var isPassing: Bool {
        switch self {
        case .busy, .interrupted: true
        case .sqlite(let code, _, _): [5, 6, 7, 10, 13, 14, 15, 17].contains(code & 0xFF)
        case .corrupt, .schema, .refusedSchema, .notReadOnly, .statementRefused, .parameter, .tooLarge, .closed: false
        }
    }

    /// What a query is told that failed with this error. A reading connection needs descriptors, memory and files for a while: that it did
    /// not get them, or could not read, ends its query and says nothing of the database, which the writer knows.
    public var ofReader: StoreError {
        guard case .sqlite(let code, let message, _) = self else { return self }
        switch code & 0xFF {
        case 7:
            return .busy(
                message: "out of memory: the query needs more than is left for queries (perf.memory_mb); ask for less at once, or try "
                    + "again later")
        case 10:
            return .busy(
                message: "the query could not read a file (\(message)): try again, and look into the agent's log if that does not help")
        case 13: return .busy(message: "the query found no room on the disk (\(message)): ask for less at once, or make room")
        case 14:
            return .busy(
                message: "the query could not open a file (\(message)), most often because too many are open: try again later, or raise "
                    + "the limit (ulimit -n, LimitNOFILE)")
        default: return self
        }
    }

    /// True when the disk is full. The transaction has left no trace; the same may succeed once there is room. Reading goes on.
    public var isOutOfSpace: Bool {
        if case .sqlite(let code, _, _) = self { code & 0xFF == 13 } else { false }
    }

    /// True when another program kept the database locked for as long as a write waits for it.
    public var isLocked: Bool {
        if case .sqlite(let code, _, _) = self { code & 0xFF == 5 } else { false }
    }

    /// True when SQLite got no memory. Nothing is wrong with the storage.
    public var isOutOfMemory: Bool {
        if case .sqlite(let code, _, _) = self { code & 0xFF == 7 } else { false }
    }

    /// What the system says when a file may not take more room, whoever forbids it; nil when none of these errors says so. Nothing is
    /// broken then, and it may be otherwise at any time.
    package static func wantOfRoom(_ errors: some Collection<Int32>) -> String? {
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
