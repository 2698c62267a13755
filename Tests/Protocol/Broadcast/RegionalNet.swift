@testable import PatinaCore
@testable import PatinaProtocol

/// Broadcast machines alone, in regions, with lists of members that a test makes. A link takes 1 ms within a region and 50 ms between two.
final class RegionalNet {
    final class Host {
        var machine: Broadcast
        var context: NodeContext
        /// When each chunk came first, and how many copies came in all.
        var arrivals: [ChunkID: Instant] = [:]
        var copies = 0
        /// The addresses that it reported as contacts for joining.
        var contacts: [Address] = []

        init(machine: consuming Broadcast, context: NodeContext) {
            self.machine = machine
            self.context = context
        }
    }

    struct Views {
        /// Whether the first has heard of the second.
        var knows: (Int, Int) -> Bool
    }

    struct Sent {
        var from: Int
        var to: Int
        var bytes: [UInt8]

        /// Of its first record, if that is routed.
        var head: RoutedHead? {
            var reader = ByteReader(bytes.dropFirst(Envelope.overhead))
            if case .routed(let head, _)? = try? BroadcastRecord.read(from: &reader) { return head }
            return nil
        }
    }

    private(set) var hosts: [Host] = []
    private(set) var now = Instant.zero
    /// Since the last write.
    private(set) var sent: [Sent] = []
    private(set) var datagrams: [Sent] = []
    private(set) var measured: [Measurement] = []
    var isLost: (Sent) -> Bool = { _ in false }
    /// The time that retransmissions or queues add to a message.
    var delay: (Sent) -> Duration = { _ in .zero }
    let regions: Int
    private var waiting: [(at: Instant, host: Int, event: Broadcast.Event)] = []
    private var versions: UInt64 = 0

    /// Members take turns over the regions. They have greeted each other, and a minute has passed.
    init(
        _ count: Int, regions: Int, older: Set<Int> = [], views: Views = Views { _, _ in true },
        _ change: (inout BroadcastConfiguration) -> Void = { _ in }
    ) {
        self.regions = regions
        let attributes = (0..<regions).map { MemberAttributes(region: "region \($0)", features: [.routes, .detours, .datagramCopies]) }
        for number in 0..<count {
            var configuration = Sample.configuration(number)
            configuration.attributes = attributes[number % regions]
            configuration.broadcast.fanout = 3
            if older.contains(number) { configuration.broadcast.shape = .ring }
            change(&configuration.broadcast)
            var table = MemberTable(own: Sample.record(number))
            for other in 0..<count where other != number && views.knows(number, other) {
                var entry = MemberTable.Entry(record: Sample.record(other), state: .alive, incarnation: 0)
                entry.attributes = older.contains(other) ? 0 : AttributePool.Index(other % regions + 1)
                _ = table.insert(entry)
            }
            let context = NodeContext(
                members: table, ledger: VersionLedger(), applyQueue: ApplyQueue(limits: Limits()),
                traits: [MemberTraits()] + attributes.map(MemberTraits.init))
            hosts.append(Host(machine: Broadcast(configuration: configuration, random: Random(seed: UInt64(number))), context: context))
        }
        for number in 0..<count { membersChanged(at: number) }
        run()
        now = now + .seconds(60)
    }

    func membersChanged(at number: Int) {
        var outputs: [Broadcast.Output] = []
        hosts[number].machine.membersChanged(now: now, members: hosts[number].context.members.count, into: &outputs)
        carryOut(outputs, of: number)
    }

    func wait(_ time: Duration) { now = now + time }

    /// Commits versions at one moment and lets everything follow. Returns when each other host had the last of them; nil: never.
    @discardableResult
    func write(at origin: Int, versions count: Int = 1, pieces: UInt64 = 1) -> [Duration?] {
        (sent, datagrams, measured) = ([], [], [])
        for host in hosts { host.copies = 0 }
        let start = now
        var last: Chunk?
        for _ in 0..<count {
            versions += 1
            let chunks = Sample.pieces(origin, versions, count: pieces)
            hosts[origin].context.ledger.apply(.completed(Sample.actor(origin), versions: versions...versions))
            handle(.committed(chunks), at: origin)
            last = chunks.last
        }
        run()
        return hosts.indices.filter { $0 != origin }.map { other in last.flatMap { hosts[other].arrivals[$0.id] }.map { $0 - start } }
    }

    /// The hosts but the `silent` ones take turns to write, 500 times a second, and everything follows.
    func writeInTurn(versions count: Int, bytes: Int, silent: Set<Int> = []) {
        (sent, datagrams, measured) = ([], [], [])
        let writers = hosts.indices.filter { !silent.contains($0) }
        for turn in 0..<count {
            versions += 1
            let origin = writers[turn % writers.count]
            hosts[origin].context.ledger.apply(.completed(Sample.actor(origin), versions: versions...versions))
            let chunk = Sample.chunk(origin, versions, body: Array(repeating: 0, count: bytes))
            hosts[origin].arrivals[chunk.id] = now + .milliseconds(2 * turn)
            post(.committed([chunk]), to: origin, at: now + .milliseconds(2 * turn))
        }
        run()
    }

    func handle(_ event: Broadcast.Event, at number: Int) {
        var outputs: [Broadcast.Output] = []
        hosts[number].machine.handle(event, now: now, context: hosts[number].context, into: &outputs)
        hosts[number].machine.checkInvariants()
        carryOut(outputs, of: number)
    }

    func run(until end: Instant = Instant(nanoseconds: .max)) {
        while let next = waiting.last, next.at <= end {
            waiting.removeLast()
            now = next.at
            handle(next.event, at: next.host)
        }
    }

    private func carryOut(_ outputs: [Broadcast.Output], of number: Int) {
        for output in outputs {
            switch output {
            case .sendMessage(let address, let bytes):
                let message = Sent(from: number, to: Int(address.low & 0xFFFF), bytes: bytes)
                sent.append(message)
                transmit(message, after: delay(message))
            case .sendCopy(let address, let bytes):
                let datagram = Sent(from: number, to: Int(address.low & 0xFFFF), bytes: bytes)
                datagrams.append(datagram)
                transmit(datagram, after: .zero)
            case .arrived(let chunk, _, _):
                hosts[number].arrivals[chunk.id] = now
                hosts[number].copies += 1
                hosts[number].context.ledger.apply(.buffered(chunk.id))
            case .schedule(let timer, let instant): post(.deadlinePassed(timer), to: number, at: max(instant, now))
            case .measure(let measurement):
                if case .duplicate = measurement { hosts[number].copies += 1 }
                measured.append(measurement)
            case .contacted(let address): hosts[number].contacts.append(address)
            case .asked, .confirmed, .sent, .positionAsked, .positionTold, .regionFound, .notify: break
            }
        }
    }

    private func transmit(_ message: Sent, after delay: Duration) {
        guard hosts.indices.contains(message.to), !isLost(message) else { return }
        let event = Broadcast.Event.received(ByteReader(message.bytes.dropFirst(Envelope.overhead)), from: Sample.address(message.from))
        post(event, to: message.to, at: now + delay + .milliseconds(message.to % regions == message.from % regions ? 1 : 50))
    }

    private func post(_ event: Broadcast.Event, to host: Int, at instant: Instant) {
        waiting.insert((instant, host, event), at: waiting.partitioningIndex { $0.at <= instant })
    }
}
