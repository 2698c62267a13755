import CSQLite
import Glibc

/// The few things about files that SQLite does not do.
enum CopyFile {
    /// Bytes of a file; nil when there is none.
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

    /// Copies a file that is no database: closing one drops the locks that SQLite has on it. The copy is durable, whole, and for nobody who
    /// may not read the original.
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

    /// Removes a database that nobody has open, with what SQLite keeps beside it.
    static func remove(_ path: String) {
        for suffix in ["", "-wal", "-shm", "-journal"] { unlink(path + suffix) }
    }

    /// Removes the log of a database that has all of it, with its index.
    static func removeLog(of database: String) { for suffix in ["-wal", "-shm"] { unlink(database + suffix) } }

    /// Makes what was written to a file durable, whoever wrote it.
    static func sync(_ path: String) throws(BackupError) {
        let descriptor = open(path, O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else { throw failure(path) }
        defer { close(descriptor) }
        guard fsync(descriptor) == 0 else { throw failure(path) }
    }

    /// Gives a file its final name, durably. With `replacing` a file of that name goes; without, it is an error.
    static func rename(_ path: String, to name: String, replacing: Bool) throws(BackupError) {
        try sync(path)
        if replacing {
            guard Glibc.rename(path, name) == 0 else { throw failure(name) }
        } else {
            // Renaming takes no notice of a file that has the name already. So an empty one takes it first, and gives way.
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
