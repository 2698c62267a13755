import CSQLite
import Glibc

/// The file operations for backups and rescue copies that SQLite does not provide.
enum FileOperations {
    /// The free space on the file system of a database.
    static func freeSpace(beside location: StoreLocation) -> UInt64 {
        guard case .file(let path) = location else { return UInt64(UInt32.max) }
        var status = statvfs()
        return statvfs(directory(of: path), &status) == 0 ? UInt64(status.f_bavail) &* UInt64(status.f_frsize) : 0
    }

    /// The size of a file; nil when it does not exist.
    static func size(_ path: String) -> Int64? {
        var status = stat()
        guard stat(path, &status) == 0 else { return nil }
        return Int64(status.st_size)
    }

    static func isSame(_ left: String, _ right: String) -> Bool {
        var (one, two) = (stat(), stat())
        guard stat(left, &one) == 0, stat(right, &two) == 0 else { return false }
        return one.st_dev == two.st_dev && one.st_ino == two.st_ino
    }

    /// Copies a file durably, with the original's permissions. The file must not be an open database, because closing it would drop
    /// SQLite's POSIX locks.
    static func copy(_ path: String, to name: String) throws(BackupError) {
        let source = open(path, O_RDONLY | O_CLOEXEC)
        guard source >= 0 else { throw failure(path) }
        defer { close(source) }
        let copy = open(name, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, DatabaseFiles.rights(of: path) ?? 0o600)
        guard copy >= 0 else { throw failure(name) }
        defer { close(copy) }
        var bytes = [UInt8](repeating: 0, count: 1 << 20)
        while true {
            let count = bytes.withUnsafeMutableBytes { read(source, $0.baseAddress, $0.count) }
            if count < 0, errno == EINTR { continue }
            guard count >= 0 else { throw failure(path) }
            if count == 0 { break }
            var written = 0
            while written < count {
                let more = bytes.withUnsafeBytes { write(copy, $0.baseAddress.map { $0 + written }, count - written) }
                if more < 0, errno == EINTR { continue }
                guard more > 0 else { throw failure(name) }
                written += more
            }
        }
        guard fsync(copy) == 0 else { throw failure(name) }
        try sync(directory(of: name))
    }

    /// Removes a closed database together with its auxiliary files.
    static func remove(_ path: String) {
        for suffix in ["", "-wal", "-shm", "-journal"] { unlink(path + suffix) }
    }

    /// Removes a fully checkpointed WAL and its index.
    static func removeLog(of database: String) { for suffix in ["-wal", "-shm"] { unlink(database + suffix) } }

    /// Syncs a file, regardless of which descriptor wrote it.
    static func sync(_ path: String) throws(BackupError) {
        let descriptor = open(path, O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else { throw failure(path) }
        defer { close(descriptor) }
        guard fsync(descriptor) == 0 else { throw failure(path) }
    }

    /// Renames a file durably. An existing file of that name is an error unless `replacing` is set.
    static func rename(_ path: String, to name: String, replacing: Bool) throws(BackupError) {
        try sync(path)
        if replacing {
            guard Glibc.rename(path, name) == 0 else { throw failure(name) }
        } else {
            // `rename` overwrites silently, so the name is first claimed with an empty file.
            let place = open(name, O_CREAT | O_EXCL | O_WRONLY | O_CLOEXEC, 0o600)
            guard place >= 0 else { throw errno == EEXIST ? .exists(path: name) : failure(name) }
            close(place)
            guard Glibc.rename(path, name) == 0 else {
                let error = failure(name)
                unlink(name)
                throw error
            }
        }
        try sync(directory(of: name))
    }

    static func directory(of path: String) -> String {
        guard let slash = path.utf8.lastIndex(of: UInt8(ascii: "/")) else { return "." }
        return slash == path.startIndex ? "/" : String(path[..<slash])
    }

    static func failure(_ path: String) -> BackupError { .file(path: path, reason: String(cString: strerror(errno))) }
}
