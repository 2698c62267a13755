import PatinaProtocol
import PatinaStore

/// What a node counts for metrics alone. Sums are those since the start.
package struct NodeMetrics: Hashable, Sendable {
    /// Durations, by how long they were.
    package struct Histogram: Hashable, Sendable {
        /// The upper ends of the buckets in milliseconds: Corrosion's, so that quantiles of both can be added up.
        package static let bounds: [Int64] = [1, 5, 25, 50, 100, 200, 1_000, 2_000, 3_000, 4_000, 5_000, 10_000, 30_000, 60_000]

        /// One for each bound, and one for what is beyond all.
        package private(set) var counts = [UInt64](repeating: 0, count: bounds.count + 1)
        package private(set) var seconds = 0.0

        package init() {}

        package mutating func record(_ duration: Duration) {
            let nanoseconds = duration.nanoseconds
            counts[Self.bounds.firstIndex { nanoseconds <= $0 * 1_000_000 } ?? Self.bounds.count] &+= 1
            seconds += Double(nanoseconds) / 1e9
        }
    }

    /// Why a transaction of a client was not committed. The raw values are labels of metrics: they stay.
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

    /// Connections that read, and the queries that have one or wait for one.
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

    /// From the commit of a version elsewhere to its commit here, also of those that this node catches up with.
    package var commitLag = Histogram()
    package var membersAdded: UInt64 = 0
    package var membersRemoved: UInt64 = 0
    package var refusedWrites: [Refusal: UInt64] = [:]
    /// Of other nodes, and not yet in the hands of the store.
    package var waitingChunks = 0
    package var waitingChanges: UInt64 = 0
    /// Changes of versions that are here and not merged, by who wrote them.
    package var bufferedChanges: [ActorID: UInt64] = [:]
    package var readers = Readers()
    /// Memory of chunks that wait for the store, of those that are kept for peers, and of the statements of clients.
    package var pendingBytes = 0
    package var cachedBytes = 0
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
