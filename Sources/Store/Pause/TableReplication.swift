import Glibc
import PatinaCore

/// An active pause of a table: when and where it was requested.
package struct TablePause: Hashable, Sendable {
    /// The table's name in lower case.
    @Bytewise package var table: String
    /// Milliseconds since 1970, by the clock of `host`.
    package var since: Int64
    @Bytewise package var host: String

    package var sinceText: String { utcText(unixMilliseconds: since) }
}

/// Formats a time like `2027-01-31T12:00:00Z`.
package func utcText(unixMilliseconds: Int64) -> String {
    var (time, parts) = (time_t(unixMilliseconds / 1_000), tm())
    gmtime_r(&time, &parts)
    var buffer = [CChar](repeating: 0, count: 40)
    let count = strftime(&buffer, buffer.count, "%Y-%m-%dT%H:%M:%SZ", &parts)
    return String(decoding: buffer[..<count].map { UInt8(bitPattern: $0) }, as: UTF8.self)
}

/// The replication state of one table on one node: whether remote changes are merged, and how many are deferred.
package struct TableReplication: Hashable, Sendable {
    package enum State: Hashable, Sendable {
        case flowing
        case paused(TablePause)
        /// The pause has ended, but the deferred versions are not merged yet.
        case resuming
    }

    package var name: String
    package var state = State.flowing
    /// The number and size of the deferred versions that touch the table.
    package var waitingVersions = 0
    package var waitingBytes = 0
    /// More versions arrived than can be stored. Sync fetches them after the pause.
    package var isOverflown = false

    /// A description for the operator; nil when the table replicates normally.
    package var problem: String? {
        let subject =
            waitingVersions == 1
            ? "1 transaction of another node is deferred" : "\(waitingVersions) transactions of other nodes are deferred"
        let waiting = "\(subject) here" + (isOverflown ? ", and more remain on their writers" : "")
        switch state {
        case .flowing: return nil
        case .paused(let pause):
            return "the table \(name) is paused since \(pause.sinceText), by \(pause.host): \(waiting); run `patina table resume "
                + "\(name)` to resume it"
        case .resuming: return "the table \(name) is being resumed: \(waiting)"
        }
    }
}
