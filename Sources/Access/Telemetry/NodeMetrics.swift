import PatinaProtocol
import PatinaStore

/// Counters and gauges that only Prometheus needs: an optional section of `TelemetrySnapshot`. Counters start at zero with the node.
package struct NodeMetrics: Hashable, Sendable {
    /// A histogram of durations.
    package struct Histogram: Hashable, Sendable {
        /// The upper bounds of the buckets in milliseconds. They are Corrosion's, so that histograms of a mixed cluster can be aggregated.
        package static let bounds: [Int64] = [1, 5, 25, 50, 100, 200, 1_000, 2_000, 3_000, 4_000, 5_000, 10_000, 30_000, 60_000]

        /// One count per bound, and a final one for larger values.
        package private(set) var counts = [UInt64](repeating: 0, count: bounds.count + 1)
        package private(set) var seconds = 0.0

        package init() {}

        package mutating func record(_ duration: Duration) {
            let nanoseconds = duration.nanoseconds
            counts[Self.bounds.firstIndex { nanoseconds <= $0 * 1_000_000 } ?? Self.bounds.count] &+= 1
            seconds += Double(nanoseconds) / 1e9
        }
    }

    /// Why a client's transaction was not committed. The raw values are metric labels and must not change.
    package enum Refusal: String, CaseIterable, Sendable {
        case invalid, constraint, forbidden
        case tooLarge = "too_large"
        case interrupted, busy, locked
        case diskFull = "disk_full"
        case storage

        package init(_ error: StoreError) {
            if error.isOutOfSpace {
                self = .diskFull
            } else if error.isLocked {
                self = .locked
            } else if error.isFatal {
                self = .storage
            } else {
                switch error {
                // A transaction that kept other writers waiting for too long must be split, like one that exceeds a size limit.
                case .sqlite where error.code == .timeout: self = .tooLarge
                // SQLITE_NOMEM, SQLITE_CONSTRAINT, SQLITE_AUTH
                case .sqlite(let code, _, _): self = [7: .busy, 19: .constraint, 23: .forbidden][code & 0xFF] ?? .invalid
                case .tooLarge: self = .tooLarge
                case .interrupted: self = .interrupted
                case .busy, .closed: self = .busy
                case .schema, .refusedSchema, .corrupt, .notReadOnly, .statementRefused, .parameter: self = .invalid
                }
            }
        }
    }

    /// The state of the pool of read connections.
    package struct Readers: Hashable, Sendable {
        package var connections: Int
        package var idle: Int
        package var running: Int
        package var waiting: Int
        package var begun: UInt64

        package init(connections: Int = 0, idle: Int = 0, running: Int = 0, waiting: Int = 0, begun: UInt64 = 0) {
            (self.connections, self.idle, self.running, self.waiting, self.begun) = (connections, idle, running, waiting, begun)
        }
    }

    /// The time from a version's commit at its origin to its commit here, including versions received while catching up.
    package var commitLag = Histogram()
    package var membersAdded: UInt64 = 0
    package var membersRemoved: UInt64 = 0
    package var refusedWrites: [Refusal: UInt64] = [:]
    /// Remote chunks and changes that are queued for the store.
    package var waitingChunks = 0
    package var waitingChanges: UInt64 = 0
    /// Changes that were received but not yet merged, by the actor that wrote them.
    package var bufferedChanges: [ActorID: UInt64] = [:]
    package var readers = Readers()
    /// Memory used by chunks queued for the store, by chunks cached for peers, and by clients' statements.
    package var pendingBytes = 0
    package var cachedBytes = 0
    package var offeredBytes = 0
    package var queryBytes = 0

    package init() {}

    package mutating func add(_ notice: Notice) {
        switch notice {
        case .memberUp: membersAdded += 1
        case .memberDown, .memberLeft: membersRemoved += 1
        case .memberSuspected, .refuted, .left, .versionApplied, .malformed, .chunkRefused, .storeFailed, .confirmed: break
        }
    }
}
