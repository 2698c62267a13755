import Glibc

/// Checks whether a path still refers to the file that is open. If that file is deleted or replaced, SQLite keeps writing to it, and the
/// writes are lost.
struct FileWatch {
    private let path: String
    private let device: dev_t
    private let number: ino_t

    /// Nil when there is no such file.
    init?(_ path: String) {
        var facts = stat()
        guard stat(path, &facts) == 0 else { return nil }
        self.path = path
        (device, number) = (facts.st_dev, facts.st_ino)
    }

    var isInPlace: Bool {
        var facts = stat()
        // Other errors do not show that the file is gone.
        guard stat(path, &facts) == 0 else { return errno != ENOENT }
        return facts.st_dev == device && facts.st_ino == number
    }
}
