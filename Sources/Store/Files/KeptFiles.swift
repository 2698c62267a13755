import CSQLite
import Glibc

/// A file beside a database that may hold what the database lacks.
public struct KeptFile: Hashable, Sendable {
    public let path: String
    /// What it is, and what to do about it: a sentence that names it.
    public let description: String

    /// False once somebody has looked after it.
    public var isThere: Bool { access(path, F_OK) == 0 }
}

/// Copies of databases that somebody deleted or wrote over, and logs that were left out: `PATH.saved-N` and `PATH-wal.saved-N`. Nothing of
/// ours removes them.
enum KeptFiles {
    /// A name that no file has yet.
    static func freeName(_ path: String, from number: UInt64 = 1) -> String {
        var number = number
        while access("\(path).saved-\(number)", F_OK) == 0 { number += 1 }
        return "\(path).saved-\(number)"
    }

    /// Keeps what is in the log under a name of its own, which it returns; nil when there is nothing in it.
    ///
    /// - Returns: `isMoved` when there was no room for a copy, so that the log itself has the name now.
    static func keepLog(of database: String) throws(StoreError) -> (path: String, isMoved: Bool)? {
        let log = database + "-wal"
        guard CopyFile.size(log) ?? 0 > 0 else { return nil }
        let name = freeName(log)
        do {
            try CopyFile.copy(log, to: name)
            return (name, false)
        } catch {
            unlink(name)
            try rename(log, to: name)
            return (name, true)
        }
    }

    /// Gives the log another name, which it returns; nil when there is nothing in it. Its index goes, which is made anew when it is needed.
    @discardableResult
    static func moveLog(of database: String) throws(StoreError) -> String? {
        let log = database + "-wal"
        guard CopyFile.size(log) ?? 0 > 0 else {
            CopyFile.removeLog(of: database)
            return nil
        }
        let name = freeName(log)
        try rename(log, to: name)
        CopyFile.removeLog(of: database)
        return name
    }

    private static func rename(_ log: String, to name: String) throws(StoreError) {
        guard Glibc.rename(log, name) != 0 else { return }
        let reason = String(cString: strerror(errno))
        throw .sqlite(
            code: SQLITE_CANTOPEN,
            message: "\(log) does not belong to the database beside it and cannot be renamed to \(name) (\(reason)): move it away", sql: nil
        )
    }

    /// To be called before a database is opened. One that is missing or empty would begin anew, and SQLite would delete its log.
    ///
    /// - Throws: when a copy of the database that was lost is beside it: whoever wants to go on without has to say so.
    static func prepareBeginning(of database: String) throws(StoreError) {
        guard CopyFile.size(database) ?? 0 == 0 else { return }
        if let saved = numbered(database).last {
            throw .corrupt(
                message:
                    "\(database) is missing or empty, and \(saved) has what was in it when somebody deleted or emptied it. To go on with "
                    + "that: mv '\(saved)' '\(database)'. To begin with an empty database: move \(saved) away")
        }
        try moveLog(of: database)
    }

    /// What there is beside a database.
    static func all(of database: String) -> [KeptFile] {
        numbered(database).map { path in
            KeptFile(
                path: path,
                description: "\(path) has what was in the database when somebody deleted or overwrote its file: put it in the place of the "
                    + "database if rows are missing, else remove it")
        }
            + numbered(database + "-wal").map { path in
                KeptFile(
                    path: path,
                    description:
                        "\(path) is a write-ahead log that the database was opened without, because it is damaged or was written for "
                        + "another file: what was written last may be there alone. Remove it when no rows are missing")
            }
    }

    /// The files `PATH.saved-N`, in the order of their numbers.
    private static func numbered(_ path: String) -> [String] {
        let folder = CopyFile.directory(of: path)
        guard let handle = opendir(folder) else { return [] }
        defer { closedir(handle) }
        let prefix = (path.split(separator: "/").last.map(String.init) ?? path) + ".saved-"
        var numbers: [UInt64] = []
        while let entry = readdir(handle) {
            let name = withUnsafeBytes(of: &entry.pointee.d_name) { String(decoding: $0.prefix { $0 != 0 }, as: UTF8.self) }
            if name.hasPrefix(prefix), let number = UInt64(name.dropFirst(prefix.count)) { numbers.append(number) }
        }
        return numbers.sorted().map { "\(path).saved-\($0)" }
    }
}
