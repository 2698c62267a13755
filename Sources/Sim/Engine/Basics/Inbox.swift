import PatinaProtocol
import PatinaSimDisk

/// What waits for a process that stands still or is busy, in order.
package struct Inbox {
    /// Datagrams that wait, at most: those of a socket buffer of a few megabytes. The others are dropped.
    static let datagramsMaximum = 4_096

    private var waiting: [Happening] = []
    private var first = 0
    /// A `hostResumes` is in the heap.
    var isScheduled = false

    package var count: Int { waiting.count - first }
    package var isEmpty: Bool { count == 0 }

    package mutating func append(_ happening: consuming Happening) { waiting.append(happening) }

    mutating func take() -> Happening? {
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
