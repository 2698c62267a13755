import CSQLite
import Glibc

/// A file that was saved beside a database, and that may contain data that the database lacks.
public struct KeptFile: Hashable, Sendable {
    public let path: String
    /// A sentence for the operator that names the file and says what to do with it.
    public let description: String

    /// False once the file has been removed or renamed.
    public var isThere: Bool { access(path, F_OK) == 0 }
}

/// Manages rescue copies of deleted or overwritten databases (`PATH.saved-N`) and discarded WALs (`PATH-wal.saved-N`). Patina never removes
/// them.
enum KeptFiles {
    /// Returns an unused name.
    static func freeName(_ path: String, from number: UInt64 = 1) -> String {
        var number = number
        while access("\(path).saved-\(number)", F_OK) == 0 { number += 1 }
        return "\(path).saved-\(number)"
    }

    /// Copies the WAL to an unused name and returns that name; nil when the WAL is empty.
    ///
    /// - Returns: `isMoved` is true when there was no space for a copy, so the WAL itself was renamed.
    static func keepLog(of database: String) throws(StoreError) -> (path: String, isMoved: Bool)? {
        let log = database + "-wal"
        guard FileOperations.size(log) ?? 0 > 0 else { return nil }
        let name = freeName(log)
        do {
            try FileOperations.copy(log, to: name)
            return (name, false)
        } catch {
            unlink(name)
            try rename(log, to: name)
            return (name, true)
        }
    }

    /// Renames the WAL and returns the new name; nil when it is empty. The WAL index is removed, since SQLite rebuilds it.
    @discardableResult
    static func moveLog(of database: String) throws(StoreError) -> String? {
        let log = database + "-wal"
        guard FileOperations.size(log) ?? 0 > 0 else {
            FileOperations.removeLog(of: database)
            return nil
        }
        let name = freeName(log)
        try rename(log, to: name)
        FileOperations.removeLog(of: database)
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

    /// Called before a database is opened, because SQLite would delete the WAL of a missing or empty database.
    ///
    /// - Throws: when a rescue copy of the lost database exists. The operator has to decide whether to use it.
    static func prepareBeginning(of database: String) throws(StoreError) {
        guard FileOperations.size(database) ?? 0 == 0 else { return }
        if let saved = numbered(database).last {
            throw .corrupt(
                message:
                    "\(database) is missing or empty, and \(saved) has the data that it contained when it was deleted or "
                    + "emptied. To continue with that data: mv '\(saved)' '\(database)'. To start with an empty database: move "
                    + "\(saved) away")
        }
        try moveLog(of: database)
    }

    /// Lists the saved files beside a database.
    static func all(of database: String) -> [KeptFile] {
        numbered(database).map { path in
            KeptFile(
                path: path,
                description: "\(path) has the data that the database contained when its file was deleted or overwritten: use it to replace "
                    + "the database if rows are missing, otherwise remove it")
        }
            + numbered(database + "-wal").map { path in
                KeptFile(
                    path: path,
                    description:
                        "\(path) is a write-ahead log that was discarded because it is damaged or belongs to another database "
                        + "file. It may hold the only copy of the latest writes. Remove it if no rows are missing")
            }
    }

    /// The files `PATH.saved-N`, in the order of their numbers.
    private static func numbered(_ path: String) -> [String] {
        let folder = FileOperations.directory(of: path)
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
