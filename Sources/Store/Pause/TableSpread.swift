import Glibc

/// That somebody has paused a table.
package struct TablePause: Hashable, Sendable {
    /// In small letters.
    package var table: String
    /// Milliseconds since 1970, by the clock of `host`.
    package var since: Int64
    package var host: String

    package var sinceText: String { utcText(unixMilliseconds: since) }
}

/// `2027-01-31T12:00:00Z`
package func utcText(unixMilliseconds: Int64) -> String {
    var (time, parts) = (time_t(unixMilliseconds / 1_000), tm())
    gmtime_r(&time, &parts)
    var buffer = [CChar](repeating: 0, count: 40)
    let count = strftime(&buffer, buffer.count, "%Y-%m-%dT%H:%M:%SZ", &parts)
    return String(decoding: buffer[..<count].map { UInt8(bitPattern: $0) }, as: UTF8.self)
}

/// Whether one node merges what others write to a table.
package struct TableSpread: Hashable, Sendable {
    package enum State: Hashable, Sendable {
        case flowing
        case paused(TablePause)
        /// The pause is over, and what has waited is not merged yet.
        case resuming
    }

    package var name: String
    package var state = State.flowing
    /// Versions of others that wait here and touch the table, and the bytes of their chunks.
    package var waitingVersions = 0
    package var waitingBytes = 0
    /// More came than is kept. Sync brings it after the pause.
    package var isOverflown = false

    /// What an operator should know; nil when the table flows.
    package var problem: String? {
        let subject = waitingVersions == 1 ? "1 transaction of another node waits" : "\(waitingVersions) transactions of other nodes wait"
        let waiting = "\(subject) here" + (isOverflown ? ", and more at their writers" : "")
        switch state {
        case .flowing: return nil
        case .paused(let pause):
            return "the table \(name) is paused since \(pause.sinceText), by \(pause.host): \(waiting); "
                + "`patina table resume \(name)` lets it go on"
        case .resuming: return "the table \(name) is being resumed: \(waiting)"
        }
    }
}
