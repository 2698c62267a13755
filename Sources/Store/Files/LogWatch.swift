/// Tells whether the files of the write-ahead log are still those that SQLite has open, and hold what was written to them. Somebody may
/// delete them, put others there or cut them short, and SQLite goes on: what is written from then on is gone with the process.
struct LogWatch {
    enum Loss {
        /// A name leads to another file, or to none. What was written can still be read by whoever has the files open.
        case name
        /// The log itself lacks what it should have.
        case content
    }

    private let log: FileWatch
    private let index: FileWatch
    /// The newest frame at the last look, and its log.
    private var known: (salts: UInt64, frame: UInt32)?

    /// Nil when there are no such files.
    init?(_ database: String) {
        guard let log = FileWatch(database + "-wal"), let index = FileWatch(database + "-shm") else { return nil }
        (self.log, self.index) = (log, index)
    }

    /// The name leads to the log that is open.
    var isLogInPlace: Bool { log.isInPlace }

    /// Nil when all is well.
    mutating func loss(_ connection: Connection) -> Loss? {
        guard let position = WALIndex(connection)?.position else { return nil }
        // What has been written since may hide that the file was cut before it.
        let frame = known.flatMap { $0.salts == position.salts && $0.frame < position.frames ? $0.frame : nil }
        guard WALHeader.holds(connection, frame: frame) else { return .content }
        known = position.frames > 0 ? (position.salts, position.frames - 1) : nil
        return isLogInPlace && index.isInPlace ? nil : .name
    }
}
