import Glibc

/// Tells whether a database's name still leads to the file that is open. Somebody may delete it, or put another one there, and SQLite
/// goes on writing to a file that nobody will ever open again.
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
        // Whatever else keeps the file from being looked at says nothing of it.
        guard stat(path, &facts) == 0 else { return errno != ENOENT }
        return facts.st_dev == device && facts.st_ino == number
    }
}
