import CSQLite
import Glibc

/// Prevents two stores from opening one database through different hard links. `DatabaseLock` goes by the path and cannot detect that, and
/// SQLite would give each link its own WAL.
///
/// The lock is taken on SQLite's own descriptor, because closing another one would drop SQLite's locks (fcntl(2)). Links that are never
/// opened, such as those of backup tools, are harmless.
package struct FileLock {
    private let descriptor: CInt

    /// Far from the bytes that SQLite locks.
    private static let place = off_t(1) << 62
    /// F_OFD_SETLK, which Swift does not import. Such a lock belongs to the open file, not to the process.
    private static let setLock: CInt = 37

    /// Nil when the file system has no such locks. Throws `StoreError.busy` when another store has the file open.
    package init?(_ connection: Connection) throws(StoreError) {
        guard let descriptor = connection.databaseDescriptor else { return nil }
        self.descriptor = descriptor
        guard !Self.set(F_WRLCK, descriptor) else { return }
        guard errno == EAGAIN || errno == EACCES else { return nil }
        throw .busy(
            message: "\(connection.name): another agent has this database open through a hard link: stop it, or give this agent a copy "
                + "of the database (patina backup)")
    }

    /// Releases the lock while the connection is still open. The kernel does so when the process exits.
    package func release() { _ = Self.set(F_UNLCK, descriptor) }

    private static func set(_ kind: CInt, _ descriptor: CInt) -> Bool {
        var lock = flock(l_type: Int16(kind), l_whence: Int16(SEEK_SET), l_start: place, l_len: 1, l_pid: 0)
        return fcntl(descriptor, setLock, &lock) == 0
    }
}

extension Connection {
    /// The permissions of the open file, even if its path has changed since; nil if it is not a regular file.
    package var fileMode: mode_t? {
        var facts = stat()
        guard let descriptor = rawDescriptor, fstat(descriptor, &facts) == 0, facts.st_mode & S_IFMT == S_IFREG else { return nil }
        return facts.st_mode & 0o666
    }

    /// The descriptor of the database file; nil if the connection's path no longer leads to that file.
    ///
    /// SQLite has no API for this. Since 2010 the descriptor has followed three pointers in `unixFile` (os_unix.c), and `fstat` verifies
    /// that it still does.
    package var databaseDescriptor: CInt? {
        guard let descriptor = rawDescriptor else { return nil }
        var (open, named) = (stat(), stat())
        guard fstat(descriptor, &open) == 0, stat(name, &named) == 0, open.st_dev == named.st_dev,
            open.st_ino == named.st_ino
        else { return nil }
        return descriptor
    }

    private var rawDescriptor: CInt? {
        guard let file = databaseFile else { return nil }
        let descriptor = UnsafeRawPointer(file).load(fromByteOffset: 3 * MemoryLayout<UnsafeRawPointer>.size, as: CInt.self)
        return descriptor >= 0 ? descriptor : nil
    }
}
