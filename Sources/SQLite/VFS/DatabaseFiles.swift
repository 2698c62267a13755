import CSQLite
import Glibc

/// Resolves the paths of a database's files and manages their ownership and permissions.
package enum DatabaseFiles {
    /// Resolves symbolic links. Locks and reservation files must use the real path, or a second agent could open the same database through
    /// a link. For a missing file, only the directory is resolved.
    package static func resolved(_ path: String) -> String {
        func real(_ path: String) -> String? {
            guard let found = realpath(path, nil) else { return nil }
            defer { free(found) }
            return String(cString: found)
        }
        if let name = real(path) { return name }
        guard let slash = path.lastIndex(of: "/") else { return path }
        let folder = path[..<slash]
        return real(folder.isEmpty ? "/" : String(folder)).map { ($0 == "/" ? "" : $0) + path[slash...] } ?? path
    }

    // MARK: Permissions

    /// The widest permissions of a new data file: readable by the agent's group only. Any user who can read a database can also lock it and
    /// block writers.
    static let mode: mode_t = 0o640

    /// Creates a missing file before SQLite would create it world-readable. SQLite gives the WAL files the permissions of their database.
    /// An existing file is not changed.
    ///
    /// - Parameter original: a file whose permissions the new one must not exceed, such as the source of its content.
    package static func make(_ path: String, like original: String? = nil) {
        make(path, mode: mode & (original.flatMap { rights(of: $0) } ?? mode))
    }

    /// Creates a missing file with this mode. A failure is reported later, when the file is opened.
    package static func make(_ path: String, mode: mode_t) {
        guard !path.isEmpty, path != ":memory:" else { return }
        // Only a new file is opened here, because closing an existing one would drop SQLite's locks on it (fcntl(2)).
        let descriptor = open(path, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, mode)
        if descriptor >= 0 { close(descriptor) }
    }

    /// Narrows the permissions of the auxiliary files to those of the database, because a lock on any of them can keep the agent from
    /// writing or starting. Another program may have created them, or an operator may have restricted only the database.
    static func restrict(beside database: String) {
        let allowed = rights(of: database) ?? mode
        for suffix in ["-wal", "-shm", ".lock", ".reservation", "-subscriptions", "-subscriptions-wal"] {
            guard let present = rights(of: database + suffix), present & ~allowed != 0 else { continue }
            chmod(database + suffix, present & allowed)
        }
    }

    /// When running as root, gives a new database to the owner of its directory, so that the agent's user can open it.
    package static func inheritDirectoryOwner(_ database: String) {
        var folder = stat()
        let path = database.lastIndex(of: "/").map { String(database[...$0]) } ?? "."
        guard geteuid() == 0, stat(path, &folder) == 0, folder.st_uid != 0 else { return }
        for suffix in ["", ".lock", ".reservation"] { _ = lchown(database + suffix, folder.st_uid, folder.st_gid) }
    }

    /// The reason why a file cannot be found; nil if it exists.
    package static func absence(of path: String) -> String? {
        if access(path, F_OK) == 0 { return nil }
        return errno == EACCES
            ? "permission denied for its directory: run the command as the agent's user, or as root" : "there is no such file"
    }

    /// Nil when there is no such file.
    package static func rights(of path: String) -> mode_t? {
        var facts = stat()
        return stat(path, &facts) == 0 ? facts.st_mode & 0o666 : nil
    }

    // MARK: Other users' files

    /// Removes the `-wal` and `-shm` files that another user's process left behind. SQLite creates them even for a reader, and this user
    /// could not write to them.
    ///
    /// - Throws: if the files are not writable, and the WAL is not empty or is in use.
    package static func removeForeignWAL(of path: String) throws(StoreError) {
        let (log, index) = (path + "-wal", path + "-shm")
        for file in [log, index] {
            var facts = stat()
            guard stat(file, &facts) == 0, access(file, W_OK) != 0, errno == EACCES || errno == EPERM || errno == EROFS else { continue }
            if errno == EROFS {
                throw .sqlite(
                    code: SQLITE_READONLY,
                    message: "\(file) is on a file system that is mounted read-only: mount it read-write, or change db.path",
                    sql: nil)
            }
            let owner = getpwuid(facts.st_uid).map { String(cString: $0.pointee.pw_name) } ?? "\(facts.st_uid)"
            var logFacts = stat()
            let isEmpty = stat(log, &logFacts) != 0 || logFacts.st_size == 0
            guard isEmpty, !isInUse(index), unlink(index) == 0 || errno == ENOENT, unlink(log) == 0 || errno == ENOENT else {
                throw .sqlite(
                    code: SQLITE_READONLY,
                    message:
                        "\(file) belongs to \(owner) and is not writable: stop the process that reads the database and chown "
                        + "the file to this user, or run the agent as \(owner)", sql: nil)
            }
            return
        }
    }

    /// Whether a process holds the lock that SQLite keeps on the WAL index while the database is open.
    private static func isInUse(_ index: String) -> Bool {
        let descriptor = open(index, O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else { return false }
        defer { close(descriptor) }
        // UNIX_SHM_DMS in SQLite's Unix VFS.
        var lock = flock(l_type: Int16(F_WRLCK), l_whence: Int16(SEEK_SET), l_start: 128, l_len: 1, l_pid: 0)
        return fcntl(descriptor, F_GETLK, &lock) == 0 && lock.l_type != Int16(F_UNLCK)
    }
}

extension StoreLocation {
    /// The same location with symbolic links resolved.
    package var resolved: StoreLocation { if case .file(let path) = self { .file(DatabaseFiles.resolved(path)) } else { self } }
}
