import Glibc

/// Gives one store exclusive use of a database, by an advisory lock on the file `PATH.lock`.
///
/// SQLite lets any number of processes write in turn, but two stores would invalidate each other's in-memory bookkeeping. The lock is not
/// on the database itself, because closing a second descriptor of that file would drop SQLite's own locks (fcntl(2)). The kernel releases
/// the lock when the process exits. The empty file stays.
package final class DatabaseLock {
    private let descriptor: Int32

    /// Returns nil if the lock file cannot be created; opening the database then reports why. Throws `StoreError.busy` if another store
    /// holds the lock, in this or another process.
    package init?(path: String) throws(StoreError) {
        DatabaseFiles.restrict(beside: path)
        DatabaseFiles.make(path + ".lock", like: path)
        descriptor = Self.open(path + ".lock")
        guard descriptor >= 0 else { return nil }
        guard flock(descriptor, LOCK_EX | LOCK_NB) == 0 else {
            throw .busy(message: "\(path): another agent has this database open; stop it, or give this agent a different database")
        }
    }

    /// Takes the lock to keep stores out while the file is read. Returns nil, and creates nothing, if there is no lock file.
    package init?(existing path: String) throws(StoreError) {
        descriptor = Self.open(path + ".lock")
        guard descriptor >= 0 else { return nil }
        guard flock(descriptor, LOCK_EX | LOCK_NB) == 0 else {
            throw .busy(message: "\(path): an agent has this database open; stop it first, or check a backup of the database")
        }
    }

    /// Read access is enough to lock a file that another user created.
    private static func open(_ path: String) -> CInt {
        let descriptor = Glibc.open(path, O_RDWR | O_CLOEXEC)
        return descriptor >= 0 || errno != EACCES ? descriptor : Glibc.open(path, O_RDONLY | O_CLOEXEC)
    }

    /// Unlocks explicitly: a forked child shares the descriptor until it calls exec, and would keep the lock alive after `close`.
    deinit {
        guard descriptor >= 0 else { return }
        flock(descriptor, LOCK_UN)
        close(descriptor)
    }
}
