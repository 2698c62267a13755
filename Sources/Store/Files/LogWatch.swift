/// Checks that the WAL and its index are still the files that SQLite has open, and still contain what was written. If they are deleted,
/// replaced or truncated, SQLite does not notice, and later commits are lost when the process exits.
struct LogWatch {
    enum Loss {
        /// A path refers to another file, or to none. The data can still be read through the open descriptors.
        case name
        /// The WAL has lost frames.
        case content
    }

    private let log: FileWatch
    private let index: FileWatch
    /// The newest frame at the last check, and the salts of its WAL.
    private var known: (salts: UInt64, frame: UInt32)?

    /// Nil when there are no such files.
    init?(_ database: String) {
        guard let log = FileWatch(database + "-wal"), let index = FileWatch(database + "-shm") else { return nil }
        (self.log, self.index) = (log, index)
    }

    /// The WAL's path still refers to the open file.
    var isLogInPlace: Bool { log.isInPlace }

    /// Returns nil when the files are intact.
    mutating func loss(_ connection: Connection) -> Loss? {
        guard let position = WALIndex(connection)?.position else { return nil }
        // Later writes may have extended the file again after a truncation, so the last known frame is checked too.
        let frame = known.flatMap { $0.salts == position.salts && $0.frame < position.frames ? $0.frame : nil }
        guard WALHeader.holds(connection, frame: frame) else { return .content }
        known = position.frames > 0 ? (position.salts, position.frames - 1) : nil
        return isLogInPlace && index.isInPlace ? nil : .name
    }
}
