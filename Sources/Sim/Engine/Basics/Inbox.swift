import PatinaProtocol
import PatinaSimDisk

/// The events that wait, in order, for a paused or busy simulated process.
package struct Inbox {
    /// Datagrams beyond this backlog are dropped. It corresponds to a socket buffer of a few megabytes.
    static let datagramsMaximum = 4_096

    private var waiting: [SimulatorEvent] = []
    private var first = 0
    /// True if a `hostResumes` event is pending.
    var isScheduled = false

    package var count: Int { waiting.count - first }
    package var isEmpty: Bool { count == 0 }

    package mutating func append(_ pending: consuming SimulatorEvent) { waiting.append(pending) }

    mutating func take() -> SimulatorEvent? {
        guard first < waiting.count else { return nil }
        defer {
            first += 1
            if first == waiting.count || first > 1_024 {
                waiting.removeFirst(first)
                first = 0
            }
        }
        return waiting[first]
    }
}
