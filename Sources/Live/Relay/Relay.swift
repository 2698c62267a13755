import Glibc
import PatinaIO
import PatinaProtocol
import PatinaSim

/// The network between the agents of a live run. It owns their advertised addresses and forwards each datagram according to the scenario's
/// links and faults, using the same `Network` and `LinkModel` as the simulator.
///
/// A dedicated thread waits for incoming datagrams and for the next due one. Latency counts from the kernel's receive timestamp, so a late
/// wakeup does no harm unless it exceeds the latency. Any remaining lateness is reported as the delay error.
///
/// `Sendable` is unchecked: between `start` and `stop`, only the relay's thread may touch anything but `control`.
final class Relay: @unchecked Sendable {
    enum Bounds {
        /// The maximum number of datagrams in flight.
        static let heldDatagrams = 262_144
        /// Their maximum total size.
        static let heldBytes = 256 << 20
        /// The maximum number of datagrams read from one socket before the others are served.
        static let batch = 64
        /// The longest sleep between two checks for a stop request.
        static let sleep: Duration = .milliseconds(50)
    }

    private struct Control {
        var isStopping = false
        /// The start of the scenario. Before it, links work, but nothing is counted and no fault fires.
        var zero: Instant?
        /// The report that the thread publishes in response to `wantsSnapshot`.
        var snapshot: RelayReport?
        var wantsSnapshot = false
        /// The thread is gone.
        var hasEnded = false
        var guestNode: Int?
        var running: Set<Int> = []
    }

    private struct Route {
        /// The ends of the link. One is nil for a guest on an unknown node.
        let from: Int?
        let to: Int?
        /// The socket that forwards the datagram.
        let socket: Int
        let destination: Address
    }

    private struct Held {
        let route: Route
        let bytes: [UInt8]
    }

    let plan: LoopbackPlan
    private let nodes: Int
    private let control = Monitor(Control())
    private var sockets: RelaySockets
    private let socketCount: Int
    private var guests: RelayGuests
    private var network: Network
    private let timeline: NetworkTimeline
    private var nextChange = 0
    private var zero: Instant?
    private var held = EventHeap<Held>()
    private var heldBytes = 0
    private var report = RelayReport()
    private var dropsAtZero: UInt64 = 0
    private var buffer: UnsafeMutableRawBufferPointer
    private var ancillary: UnsafeMutableRawBufferPointer
    /// Chooses the bits to flip in corrupted datagrams.
    private var flips: Random
    /// Slows the thread down by this much at each turn, to see whether the measurement notices. For tests only.
    private let stall: Duration

    /// Binds the addresses of all agents on a free port.
    ///
    /// - Throws: `LiveError` if there is none.
    init(nodes: Int, network: Network, timeline: NetworkTimeline, random: Random, admitsGuests: Bool = false, stall: Duration = .zero)
        throws(LiveError)
    {
        self.nodes = nodes
        self.network = network
        self.stall = stall
        self.timeline = timeline
        flips = random
        socketCount = nodes + (admitsGuests ? RelayGuests.limit : 0)
        guests = RelayGuests(sockets: nodes..<socketCount)
        (sockets, plan) = try RelaySockets.bind(socketCount)
        buffer = .allocate(byteCount: 65_536, alignment: 16)
        ancillary = .allocate(byteCount: 256, alignment: 16)
    }

    deinit {
        buffer.deallocate()
        ancillary.deallocate()
    }

    /// Starts to forward.
    func start() {
        startThread(named: "relay") { [self] in
            Scheduling.becomeRelay()
            run()
            control.withLockBroadcasting { $0.hasEnded = true }
        }
    }

    /// Starts the scenario. From then on, faults fire and traffic is counted.
    func begin(at zero: Instant) { control.withLock { $0.zero = zero } }

    /// New enrollment clients use the links of this node. With nil, they bypass all links.
    func attributeGuests(to node: Int?) { control.withLock { $0.guestNode = node } }

    /// A fault has an effect only on datagrams that an agent or an enrollment client can read.
    func setRunning(_ isRunning: Bool, node: Int) {
        control.withLock { if isRunning { $0.running.insert(node) } else { $0.running.remove(node) } }
    }

    /// The statistics so far. The relay keeps running.
    func snapshot() -> RelayReport {
        control.withLock {
            $0.wantsSnapshot = true
            $0.snapshot = nil
        }
        return control.wait { $0.hasEnded ? $0.snapshot ?? RelayReport() : $0.snapshot }
    }

    /// Stops the thread and returns its statistics. Must be called once after `start`.
    func stop() -> RelayReport {
        control.withLock { $0.isStopping = true }
        control.wait { $0.hasEnded ? () : nil }
        return current
    }

    private var current: RelayReport {
        var report = report
        report.socketDrops = sockets.drops - dropsAtZero
        report.effects = network.marks
        return report
    }

    // MARK: The thread

    private func run() {
        while true {
            let (isStopping, begins, wantsSnapshot) = control.withLock { ($0.isStopping, $0.zero, $0.wantsSnapshot) }
            if wantsSnapshot {
                let report = current
                control.withLockBroadcasting {
                    $0.wantsSnapshot = false
                    $0.snapshot = report
                }
            }
            if isStopping { return }
            if zero == nil, let begins, Monotonic.now >= begins {
                zero = begins
                dropsAtZero = sockets.drops
            }
            let now = Monotonic.now
            let due = held.firstTime.map { Duration.nanoseconds(max(0, $0 - now.nanoseconds)) } ?? Bounds.sleep
            sockets.wait(min(due, Bounds.sleep))
            if stall > .zero { usleep(UInt32(stall.nanoseconds / 1_000)) }
            sendDue()
            let offset = Monotonic.wallOffset
            for index in 0..<socketCount where sockets.isReadable(index) {
                for _ in 0..<Bounds.batch {
                    guard let arrival = sockets.receive(at: index, into: buffer, control: ancillary) else { break }
                    take(arrival, at: index, wallOffset: offset)
                }
                sendDue()
            }
        }
    }

    private func sendDue() {
        while let time = held.firstTime {
            let now = Monotonic.now
            guard time <= now.nanoseconds, let (_, datagram) = held.pop() else { return }
            heldBytes -= datagram.bytes.count
            let outcome = sockets.send(datagram.bytes, from: datagram.route.socket, to: datagram.route.destination)
            guard zero != nil else { continue }
            let error = now - Instant(nanoseconds: time)
            report.delayError.record(error)
            if let from = datagram.route.from, let to = datagram.route.to {
                report.passes.record(from: from, to: to, at: now, error: error)
            }
            switch outcome {
            case .sent:
                report.delivered += 1
                report.deliveredBytes += UInt64(datagram.bytes.count)
            case .refused: report.refused += 1
            }
        }
    }

    private func route(of arrival: RelaySocket.Arrival, at socket: Int) -> Route? {
        if let from = LoopbackPlan.index(ofBound: arrival.from, among: nodes), arrival.fromPort == plan.port {
            if socket < nodes { return Route(from: from, to: socket, socket: from, destination: plan.bound(socket)) }
            return guests[socket].map { Route(from: from, to: $0.node, socket: from, destination: $0.address) }
        }
        let sender = Address(ipv4: arrival.from, port: arrival.fromPort)
        guard socket < nodes, let own = guests.socket(of: sender, node: control.withLock { $0.guestNode }) else { return nil }
        return Route(from: guests[own]?.node, to: socket, socket: own, destination: plan.bound(socket))
    }

    /// Decides whether and when to deliver a datagram that has arrived at a socket.
    private func take(_ arrival: RelaySocket.Arrival, at socket: Int, wallOffset: Int64) {
        guard let route = route(of: arrival, at: socket), route.from != route.to else { return count { $0.unroutable += 1 } }
        let (now, bytes) = (Monotonic.now, Array(UnsafeRawBufferPointer(rebasing: buffer[..<arrival.count])))
        guard let from = route.from, let to = route.to else { return hold(bytes, route, until: now) }
        // A step of the wall clock can make the timestamp arbitrary, so never let it lie in the future.
        let began = min(now, arrival.stamp.map { Instant(nanoseconds: $0 - wallOffset) } ?? now)
        let zero = zero ?? began
        let scenario = Instant.zero + (began - zero)
        strike(until: scenario)
        let isReceiverUp = control.withLock { $0.running.contains(to) || $0.guestNode == to }
        if network.isCut(from: from, to: to) {
            if isReceiverUp { network.noteCut(from: from, to: to) }
            return count { $0.cut += 1 }
        }
        // The scenario's clock stands still until the run begins, so the queues would never drain.
        let departure =
            self.zero == nil ? scenario : network.queueDatagram(arrival.count, from: from, to: to, at: scenario, isReceiverUp: isReceiverUp)
        guard let departure else { return count { $0.queueFull += 1 } }
        switch network.sendDatagram(bytes.count, from: from, to: to, at: departure, isReceiverUp: isReceiverUp) {
        case .delivered(let at): hold(bytes, route, until: zero + (at - .zero))
        case .deliveredTwice(let first, let second):
            count { $0.doubled += 1 }
            hold(bytes, route, until: zero + (first - .zero))
            hold(bytes, route, until: zero + (second - .zero))
        case .lost:
            count {
                $0.lost += 1
                $0.firstLoss = $0.firstLoss ?? scenario
            }
        case .corrupted:
            count { $0.corrupted += 1 }
            hold(damaged(bytes), route, until: began + network.typicalLatency(from: from, to: to))
        case .queueFull: count { $0.queueFull += 1 }
        }
    }

    private func hold(_ bytes: [UInt8], _ route: Route, until due: Instant) {
        guard held.count < Bounds.heldDatagrams, heldBytes + bytes.count <= Bounds.heldBytes else { return count { $0.overflow += 1 } }
        heldBytes += bytes.count
        held.push(Held(route: route, bytes: bytes), at: due.nanoseconds)
    }

    /// Applies the network faults that are due.
    private func strike(until now: Instant) {
        guard zero != nil else { return }
        while nextChange < timeline.count, timeline.time(of: nextChange) <= now {
            network.apply(nextChange, of: timeline)
            nextChange += 1
        }
    }

    /// Flips up to eight bits.
    private func damaged(_ bytes: [UInt8]) -> [UInt8] {
        var bytes = bytes
        guard !bytes.isEmpty else { return bytes }
        for _ in 0..<(1 + flips.below(8)) { bytes[flips.below(bytes.count)] ^= 1 << UInt8(flips.below(8)) }
        return bytes
    }

    private func count(_ change: (inout RelayReport) -> Void) {
        if zero != nil { change(&report) }
    }
}
