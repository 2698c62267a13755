/// Says when a write-ahead log is worth a `LogRelief`: it is too long, and it goes on growing.
///
/// One large transaction makes a log as long as it likes without any reader's fault. That log begins anew by itself once it is moved.
struct ReliefBound: Sendable {
    private let limitPages: Int
    /// The log that was last seen near the limit or beyond, and the length at which it is relieved.
    private var watched: (log: UInt64, pages: Int)?

    init(limitPages: Int) { self.limitPages = limitPages }

    /// - Parameter log: another number whenever it has begun anew.
    mutating func isReached(by log: UInt64, pages: Int) -> Bool {
        if let watched, watched.log == log { return pages >= watched.pages }
        watched = pages + limitPages / 4 >= limitPages ? (log, pages + limitPages / 4) : nil
        return false
    }

    /// A relief has left so many pages. It is of no use against another program that reads: then our queries are not ended again at once.
    mutating func relieved(leaving pages: Int) { watched?.pages = max(limitPages, pages + pages / 4) }
}
