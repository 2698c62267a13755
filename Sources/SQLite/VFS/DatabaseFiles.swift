import CSQLite
import Glibc

/// The files of a database, as far as their names and rights matter.
package enum DatabaseFiles {
    /// The name of the file itself, whatever links lead to it. Locks and reservations belong to the file: by a link's name a second agent
    /// would open the database of the first. A file that is not there yet has the name that it will have.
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

    // MARK: Rights

    /// What a new file with data may be at most: read by the group of the agent, and by nobody else. Who may read a database may also lock
    /// it, and so keep others from writing.
    static let mode: mode_t = 0o640

    /// Makes an empty file where there is none, before SQLite would make one that everybody may read. SQLite gives the files of the log the
    /// rights of their database. What exists keeps its own.
    ///
    /// - Parameter original: the file that the new one gets the content of, or stands beside: nobody may do more with the new one.
    package static func make(_ path: String, like original: String? = nil) {
        make(path, mode: mode & (original.flatMap { rights(of: $0) } ?? mode))
    }

    /// As above. That it cannot be made is told by whoever opens it.
    package static func make(_ path: String, mode: mode_t) {
        guard !path.isEmpty, path != ":memory:" else { return }
        // Only a file that is new is opened here: closing another one would drop the locks that SQLite has on it (fcntl(2)).
        let descriptor = open(path, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, mode)
        if descriptor >= 0 { close(descriptor) }
    }

    /// Sees to it that who may not read the database opens none of the files beside it either: a lock on one of them keeps the agent from
    /// writing, or from starting. Others may have made them for everybody, or the database was closed to others alone.
    static func restrict(beside database: String) {
        let allowed = rights(of: database) ?? mode
        for suffix in ["-wal", "-shm", ".lock", ".reservation", "-subscriptions", "-subscriptions-wal"] {
            guard let present = rights(of: database + suffix), present & ~allowed != 0 else { continue }
            chmod(database + suffix, present & allowed)
        }
    }

    /// Gives a new database to the owner of its folder, where root has made it: the agent's user could not open it.
    package static func giveToFolder(_ database: String) {
        var folder = stat()
        let path = database.lastIndex(of: "/").map { String(database[...$0]) } ?? "."
        guard geteuid() == 0, stat(path, &folder) == 0, folder.st_uid != 0 else { return }
        for suffix in ["", ".lock", ".reservation"] { _ = lchown(database + suffix, folder.st_uid, folder.st_gid) }
    }

    /// Why a file cannot be found; nil when it can.
    package static func absence(of path: String) -> String? {
        if access(path, F_OK) == 0 { return nil }
        return errno == EACCES
            ? "this user may not look into its folder: run the command as the agent's, or as root" : "there is no such file"
    }

    /// Nil when there is no such file.
    package static func rights(of path: String) -> mode_t? {
        var facts = stat()
        return stat(path, &facts) == 0 ? facts.st_mode & 0o666 : nil
    }

    // MARK: Files of others

    /// Removes what another user's program left beside the database when it read it while nobody else did: SQLite makes the two files of
    /// the log for each reader, and could not write them now.
    ///
    /// - Throws: when there is something in the log, or somebody has it open, and it cannot be written.
    package static func takeOverLog(of path: String) throws(StoreError) {
        let (log, index) = (path + "-wal", path + "-shm")
        for file in [log, index] {
            var facts = stat()
            guard stat(file, &facts) == 0, access(file, W_OK) != 0, errno == EACCES || errno == EPERM || errno == EROFS else { continue }
            if errno == EROFS {
                throw .sqlite(
                    code: SQLITE_READONLY,
                    message: "\(file) is on a file system that is mounted read-only: mount it for writing, or name another db.path",
                    sql: nil)
            }
            let owner = getpwuid(facts.st_uid).map { String(cString: $0.pointee.pw_name) } ?? "\(facts.st_uid)"
            var logFacts = stat()
            let isEmpty = stat(log, &logFacts) != 0 || logFacts.st_size == 0
            guard isEmpty, !isInUse(index), unlink(index) == 0 || errno == ENOENT, unlink(log) == 0 || errno == ENOENT else {
                throw .sqlite(
                    code: SQLITE_READONLY,
                    message:
                        "\(file) belongs to \(owner) and cannot be written here: end the program that reads the database, then give the "
                        + "file to this user (chown), or run the agent as \(owner)", sql: nil)
            }
            return
        }
    }

    /// Whether a process holds the lock that SQLite keeps on the log's index as long as it has the database open.
    private static func isInUse(_ index: String) -> Bool {
        let descriptor = open(index, O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else { return false }
        defer { close(descriptor) }
        // UNIX_SHM_DMS of SQLite's file system.
        var lock = flock(l_type: Int16(F_WRLCK), l_whence: Int16(SEEK_SET), l_start: 128, l_len: 1, l_pid: 0)
        return fcntl(descriptor, F_GETLK, &lock) == 0 && lock.l_type != Int16(F_UNLCK)
    }
}

extension StoreLocation {
    /// The same place, by the name of the file itself.
    package var resolved: StoreLocation { if case .file(let path) = self { .file(DatabaseFiles.resolved(path)) } else { self } }
}
