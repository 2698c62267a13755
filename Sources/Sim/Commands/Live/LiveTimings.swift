import PatinaProtocol
import PatinaSimMeasures
import PatinaSimReport

/// Tracks the messages between the agents of a live run, and measures the real durations that correspond to the scenario settings
/// `disk.write` and `transport.time`.
struct LiveTimings {
    enum Bounds {
        /// The maximum number of messages kept for the diagrams and the trace. Later ones are only counted.
        static let messages = 500_000
    }

    private struct Store: Hashable {
        let process: Int
        let token: StoreToken
    }

    private struct Flight: Hashable {
        let from: Int
        let to: Int
        let bytes: [UInt8]
    }

    private struct Departure {
        let at: Instant
        /// The message's index in `messages`; nil if it is not kept.
        let message: Int?
        /// The relay's accumulated delay error on the messages that caused this one.
        let carried: Duration
    }

    private var stores: [Store: (at: Instant, carried: Duration)] = [:]
    private var flights: [Flight: Departure] = [:]
    /// The time from a request to apply chunks until the store responds, including the wait in the writer's queue.
    private(set) var applications = Histogram()
    /// The time from a request to send a message or datagram until the other node receives it. It includes link latency and
    /// retransmissions.
    private(set) var hops = Histogram()
    /// Messages and datagrams in the order of sending, without what sync sessions carry. A message whose arrival is nil was lost.
    private(set) var messages: [RecordedMessage] = []
    private(set) var messagesLeftOut: UInt64 = 0
    /// The time from when the relay forwards a datagram until the node receives its contents, while no fault is active.
    var pickups = Histogram()
    /// `propagation.undisturbed` without the relay's error.
    var corrected = Histogram()
    private let passes: RelayPasses

    init(passes: RelayPasses) { self.passes = passes }

    /// Records one event and its effects.
    ///
    /// The relay's delay error is propagated causally: from a datagram to its message, to the messages that forward it, and to the store's
    /// response. If a timer or a busy store intervenes, the error remains in the metrics.
    ///
    /// - Parameters:
    ///   - quietSince: the run time since which no fault has been active, or nil while one is.
    ///   - time: converts a recorded instant to run time.
    /// - Returns: by how much the relay delayed the event.
    mutating func note(
        _ step: NodeReplay.Step, at node: Int, process: Int, quietSince: Instant?, time: (Instant) -> Instant, node index: (Address) -> Int?
    ) -> Duration {
        let now = step.now
        var (carried, ofStore) = (Duration.zero, Duration.zero)
        switch step.event {
        case .stored(let token, _):
            guard let start = stores.removeValue(forKey: Store(process: process, token: token)) else { break }
            applications.record(now - start.at)
            ofStore = start.carried
        case .messageReceived(let from, let bytes), .datagramReceived(let from, let bytes):
            guard let from = index(from), let start = flights.removeValue(forKey: Flight(from: from, to: node, bytes: bytes)) else { break }
            hops.record(now - start.at)
            if let message = start.message { messages[message].arrival = time(now).nanoseconds }
            let pass = passes.carrier(from: from, to: node, sent: start.at, arrived: now)
            carried = start.carried + (pass?.error ?? .zero)
            if let pass, let quietSince, quietSince < time(pass.at) { pickups.record(now - pass.at) }
        default: break
        }
        for effect in step.replayed {
            switch effect {
            case .store(.apply, let token): stores[Store(process: process, token: token)] = (now, carried)
            case .sendMessage(let to, let bytes): depart(bytes, .message, from: node, to: index(to), at: now, time(now), carried)
            case .sendDatagram(let to, let bytes): depart(bytes, .datagram, from: node, to: index(to), at: now, time(now), carried)
            default: break
            }
        }
        return carried + ofStore
    }

    private mutating func depart(
        _ bytes: [UInt8], _ transport: RecordedMessage.Transport, from: Int, to: Int?, at now: Instant, _ time: Instant, _ carried: Duration
    ) {
        guard let to else { return }
        let isKept = messages.count < Bounds.messages
        flights[Flight(from: from, to: to, bytes: bytes)] = Departure(at: now, message: isKept ? messages.count : nil, carried: carried)
        guard isKept else {
            messagesLeftOut += 1
            return
        }
        messages.append(
            RecordedMessage(
                from: from, to: to, sent: time.nanoseconds, arrival: nil, traffic: TrafficClass(of: bytes), transport: transport,
                bytes: bytes.count))
    }

    /// The definitions of these metrics, for the report.
    static let metrics: [MetricDefinition<LiveTimings>] = (distributions + exactness).flatMap(\.metrics)

    static let exactness: [DistributionDefinition<LiveTimings>] = [
        DistributionDefinition(
            "live.pickup", "the relay forwards a datagram … the node receives its contents; only while no fault is active", [.p50, .p99]
        ) { $0.pickups },
        DistributionDefinition(
            DistributionName.corrected(DistributionName.undisturbed),
            "as `propagation.undisturbed`, minus the relay's delay error along the path of each write to each node", [.p50, .p99]
        ) { $0.corrected },
    ]

    static let distributions: [DistributionDefinition<LiveTimings>] = [
        DistributionDefinition(
            "live.apply", "a node submits changes to its store … the store responds; includes the wait in the writer's queue",
            [.p10, .p50, .p90, .p99]
        ) { $0.applications },
        DistributionDefinition(
            "live.hop", "a node sends a message or datagram … the other node receives it; includes the link's latency",
            [.p10, .p50, .p90, .p99]
        ) { $0.hops },
    ]
}
