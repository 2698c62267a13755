import CSQLite
import Glibc

/// Keeps a database file for one store, whatever name it was opened by: two hard links have no name in common, and SQLite would give each a
/// log of its own.
///
/// The lock is on the file itself, by SQLite's own descriptor: another one could never be closed, because that drops SQLite's locks
/// (fcntl(2)). Links that nobody opens, as tools for backups make them, are no harm.
package struct FileLock {
    private let descriptor: CInt

    /// Far from the bytes that SQLite locks.
    private static let place = off_t(1) << 62
    /// F_OFD_SETLK, which Swift does not see: such a lock belongs to the open file, not to the process.
    private static let setLock: CInt = 37

    /// Nil when the file system has no such locks. Throws `StoreError.busy` when another store has the file open.
    package init?(_ connection: Connection) throws(StoreError) {
        guard let descriptor = connection.databaseDescriptor else { return nil }
        self.descriptor = descriptor
        guard !Self.set(F_WRLCK, descriptor) else { return }
        guard errno == EAGAIN || errno == EACCES else { return nil }
        throw .busy(
            message: "\(connection.name): another agent has this database open by another name (a hard link): stop it, or give this one "
                + "a copy of the database (patina backup)")
    }

    /// Gives the file back while its connection is still open. The system does so when the process ends.
    package func release() { _ = Self.set(F_UNLCK, descriptor) }

    private static func set(_ kind: CInt, _ descriptor: CInt) -> Bool {
        var lock = flock(l_type: Int16(kind), l_whence: Int16(SEEK_SET), l_start: place, l_len: 1, l_pid: 0)
        return fcntl(descriptor, setLock, &lock) == 0
    }
}

extension Connection {
    /// The rights of the file that is open, whatever its name leads to by now; nil for what is no file of the system's.
    package var fileMode: mode_t? {
        var facts = stat()
        guard let descriptor = rawDescriptor, fstat(descriptor, &facts) == 0, facts.st_mode & S_IFMT == S_IFREG else { return nil }
        return facts.st_mode & 0o666
    }

    /// The system's descriptor of the database's file; nil when it is not the file that the connection's name leads to.
    ///
    /// SQLite tells it to nobody. It stands behind three pointers in `unixFile` (os_unix.c), and has since 2010; so the system is asked
    /// whether that is so.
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
