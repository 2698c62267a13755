import Glibc

/// Exclusive use of a temporary database's path, among processes and threads. The database is removed with this object.
///
/// Temporary names are fixed, so that a command removes what a killed one left. Without the claim, it could also replace the file of a
/// running command, which would then deliver the unfinished replacement as its result.
final class ClaimedPath {
    let path: String
    private let descriptor: Int32

    /// Removes what is left at the path, and throws if it is in use.
    init(_ path: String) throws(BackupError) {
        descriptor = try Self.lock(path)
        self.path = path
        FileOperations.remove(path)
    }

    deinit {
        FileOperations.remove(path)
        unlink(Self.lockFile(of: path))
        close(descriptor)
    }

    /// A separate file, because closing a descriptor of the database would drop SQLite's own locks.
    private static func lockFile(of path: String) -> String { path + ".claim" }

    private static func lock(_ path: String) throws(BackupError) -> Int32 {
        let (file, flags) = (lockFile(of: path), O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC)
        // The agent and root share these names. Read access is enough to lock a file that the other one left.
        var descriptor = open(file, O_RDWR | O_CREAT | O_EXCL | flags, 0o644)
        let isNew = descriptor >= 0
        if isNew {
            fchmod(descriptor, 0o644)
        } else {
            guard errno == EEXIST else { throw FileOperations.failure(path) }
            descriptor = open(file, (access(file, W_OK) == 0 ? O_RDWR : O_RDONLY) | flags)
            guard descriptor >= 0 else { throw errno == ENOENT ? inUse(path) : FileOperations.failure(file) }
        }
        let code = flock(descriptor, LOCK_EX | LOCK_NB) == 0 ? 0 : errno
        // On a file system without locks, the claim belongs to the command that created the file.
        guard isNew || code == 0 || code == EWOULDBLOCK else {
            close(descriptor)
            throw .file(path: file, reason: "the file cannot be locked; remove it if no other backup or restore is running")
        }
        // The previous holder may have unlinked the file between `open` and `flock`.
        var (held, named) = (stat(), stat())
        guard code != EWOULDBLOCK, fstat(descriptor, &held) == 0, lstat(file, &named) == 0, held.st_ino == named.st_ino else {
            close(descriptor)
            throw inUse(path)
        }
        return descriptor
    }

    private static func inUse(_ path: String) -> BackupError {
        .file(path: path, reason: "another backup or restore is using this temporary file; try again when it has finished")
    }
}
