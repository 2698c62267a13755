import PatinaProtocol
import PatinaSimMeasures
import PatinaSimReport

/// What went from agent to agent and how long it took, and how long real agents take for what a scenario gives simulated ones a time for:
/// `disk.write` and `transport.time`.
struct LiveTimings {
    enum Bounds {
        /// Messages that are kept for the diagrams and the trace; later ones are counted.
        static let messages = 500_000
    }

    private struct Store: Hashable {
        let life: Int
        let token: StoreToken
    }

    private struct Flight: Hashable {
        let from: Int
        let to: Int
        let bytes: [UInt8]
    }

    private struct Departure {
        let at: Instant
        /// Its place among `messages`; nil: it is not kept.
        let message: Int?
        /// By how much the relay had delayed the message that this one follows from.
        let carried: Duration
    }

    private var stores: [Store: (at: Instant, carried: Duration)] = [:]
    private var flights: [Flight: Departure] = [:]
    /// From the wish to apply chunks until the store answers, the queue of the writer included.
    private(set) var applications = Histogram()
    /// From the wish to send a message or datagram until the other node is handed it, the link's latency included; losses are delays here.
    private(set) var hops = Histogram()
    /// Messages and datagrams in the order of sending, without what sync sessions carry. A message whose arrival is nil was lost.
    private(set) var messages: [RecordedMessage] = []
    private(set) var messagesLeftOut: UInt64 = 0
    /// From the relay's passing a datagram on until the node is handed what was in it, while no fault is active.
    var pickups = Histogram()
    /// `propagation.undisturbed` without the relay's error.
    var corrected = Histogram()
    private let passes: RelayPasses

    init(passes: RelayPasses) { self.passes = passes }

    /// Takes in one event and what it led to.
    ///
    /// The relay's error is followed along its consequences: from a datagram to the message in it, to the messages that pass that one on,
    /// and to the store's answer. Where something waits for a timer or a busy store in between, the error stays in the figures.
    ///
    /// - Parameters:
    ///   - quietSince: since when no fault has been active, as a time of the run; nil while one is.
    ///   - time: of an instant of the recordings, since the run began.
    /// - Returns: by how much the relay has delayed the event.
    mutating func note(
        _ step: NodeReplay.Step, at node: Int, life: Int, quietSince: Instant?, time: (Instant) -> Instant, node index: (Address) -> Int?
    ) -> Duration {
        let now = step.now
        var (carried, ofStore) = (Duration.zero, Duration.zero)
        switch step.event {
        case .stored(let token, _):
            guard let start = stores.removeValue(forKey: Store(life: life, token: token)) else { break }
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
            case .store(.apply, let token): stores[Store(life: life, token: token)] = (now, carried)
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

    /// For the report.
    static let metrics: [MetricDefinition<LiveTimings>] = (distributions + exactness).flatMap(\.metrics)

    static let exactness: [DistributionDefinition<LiveTimings>] = [
        DistributionDefinition(
            "live.pickup", "the relay passes a datagram on … the node is handed what was in it; while no fault is active", [.p50, .p99]
        ) { $0.pickups },
        DistributionDefinition(
            DistributionName.corrected(DistributionName.undisturbed),
            "as `propagation.undisturbed`, less the relay's error on the way that each write took to each node", [.p50, .p99]
        ) { $0.corrected },
    ]

    static let distributions: [DistributionDefinition<LiveTimings>] = [
        DistributionDefinition(
            "live.apply", "a node wants changes applied … its store answers, the queue of its writer included", [.p10, .p50, .p90, .p99]
        ) { $0.applications },
        DistributionDefinition(
            "live.hop", "a node wants a message or datagram sent … the other node is handed it; the link's latency included",
            [.p10, .p50, .p90, .p99]
        ) { $0.hops },
    ]
}
