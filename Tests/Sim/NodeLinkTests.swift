// Goal: the connections of a node share its uplink and downlink as QUIC connections do, and their bytes arrive gradually.
// Method: the transport is driven directly, without nodes, and the arrival times are compared with bytes / bandwidth.

import PatinaProtocol
import Testing

@testable import PatinaSim
@testable import PatinaSimEngine

/// Four hosts whose nodes never start, so that the transport carries only what a test sends.
private final class TransportBench {
    let simulation: Simulation
    private(set) var arrivals: [(to: Int, isMessage: Bool, bytes: [UInt8], milliseconds: Int64)] = []
    private var nextSession: UInt64 = 0

    var transport: SimulatedTransport { simulation.transport }

    static func scenario(_ sections: String) throws -> Scenario {
        try Scenario.parse(
            """
            format = 1
            name = "links"
            about = "Only the transport runs."
            [run]
            duration = "60s"
            [topology]
            nodes = 4
            join = { over = "0s" }
            [[check]]
            never = "malformed-input"
            \(sections)
            """, file: "links.toml")
    }

    init(_ sections: String) throws {
        simulation = Simulation(scenario: try Self.scenario(sections), seed: 1)
        for host in simulation.hosts { #expect(simulation.open(host)) }
    }

    func stream(_ bytes: [UInt8], from: Int, to: Int) {
        let id = SessionID(.node, nextSession)
        nextSession += 1
        transport.openSession(id, from: simulation.hosts[from], to: simulation.hosts[to].address)
        transport.writeSession(id, .bytes(bytes), at: simulation.hosts[from])
    }

    /// Data that takes one second at 1 Mbit/s, including the packet headers.
    static let second = (0..<121_000).map { UInt8(truncatingIfNeeded: $0 % 251) }

    func advance(toMilliseconds end: Int64) {
        while let time = simulation.timeline.heap.firstTime, time <= end * 1_000_000 {
            simulation.clock.now = Instant(nanoseconds: time)
            let event = simulation.timeline.heap.removeFirst()
            switch event {
            case .sendQueueReady, .faultStarts, .faultEnds: simulation.handle(event)
            case .message(let message): arrivals.append((message.to, true, message.bytes, time / 1_000_000))
            case .datagram(_, let to, let bytes): arrivals.append((to, true, bytes, time / 1_000_000))
            case .sessionItem(let item):
                transport.sessionItemArrives(item) { event, host in
                    if case .sessionReceived(_, let bytes) = event { arrivals.append((host.index, false, bytes, time / 1_000_000)) }
                }
            default: break
            }
        }
        simulation.clock.now = Instant(nanoseconds: end * 1_000_000)
    }

    func streamed(to node: Int) -> [UInt8] { arrivals.filter { $0.to == node && !$0.isMessage }.flatMap(\.bytes) }
    func lastArrival(at node: Int) -> Int64 { arrivals.last { $0.to == node }?.milliseconds ?? -1 }
}

@Suite struct NodeLinkTests {
    private let thin = "[node]\nnetwork.uplink = \"1Mbit/s\"\n"

    @Test("node links: connections share an uplink equally, and streams arrive gradually and intact")
    func uplink() throws {
        let bench = try TransportBench(thin)
        for peer in 1...3 { bench.stream(TransportBench.second, from: 0, to: peer) }
        bench.advance(toMilliseconds: 1_500)
        for peer in 1...3 { #expect((57_000...63_000).contains(bench.streamed(to: peer).count)) }
        bench.advance(toMilliseconds: 5_000)
        for peer in 1...3 {
            #expect(bench.streamed(to: peer) == TransportBench.second)
            #expect((2_950...3_050).contains(bench.lastArrival(at: peer)))
        }
    }

    @Test("node links: senders share a downlink, and a slow receiver leaves the uplink to the others")
    func downlink() throws {
        let bench = try TransportBench(thin + "[[node.where]]\nselect = \"node:1\"\nnetwork.downlink = \"200kbit/s\"")
        for (from, to) in [(0, 1), (3, 1), (0, 2)] { bench.stream(TransportBench.second, from: from, to: to) }
        bench.advance(toMilliseconds: 20_000)
        #expect((9_900...10_200).contains(bench.lastArrival(at: 1)))
        #expect((1_050...1_200).contains(bench.lastArrival(at: 2)))
    }

    @Test("node links: a datagram and a small message overtake a stream and a large message, and a full queue drops datagrams")
    func overtaking() throws {
        let bench = try TransportBench(thin)
        let (host, peer) = (bench.simulation.hosts[0], bench.simulation.hosts[1].address)
        bench.stream(TransportBench.second, from: 0, to: 1)
        bench.transport.sendMessage(TransportBench.second, from: host, to: peer)
        bench.advance(toMilliseconds: 500)
        bench.transport.sendMessage([1], from: host, to: peer)
        bench.transport.sendDatagram([2], from: host, to: peer) { _ in }
        bench.advance(toMilliseconds: 560)
        #expect(bench.arrivals.filter(\.isMessage).map(\.bytes) == [[2], [1]])
        bench.advance(toMilliseconds: 3_000)
        #expect(bench.arrivals.contains { $0.isMessage && $0.bytes == TransportBench.second && $0.milliseconds > 1_900 })
        for _ in 0..<100 { bench.transport.sendDatagram([UInt8](repeating: 0, count: 1_024), from: host, to: peer) { _ in } }
        #expect(bench.simulation.referee.metrics.datagramsQueueFull == 36)
    }

    @Test("node links: a reset loses what has not arrived, and frees the link")
    func reset() throws {
        let bench = try TransportBench(thin + "[[fault]]\nkind = \"connection-reset\"\nselect = \"node:1\"\nat = \"1s\"")
        bench.stream(TransportBench.second, from: 0, to: 1)
        bench.transport.sendMessage(TransportBench.second, from: bench.simulation.hosts[0], to: bench.simulation.hosts[1].address)
        bench.advance(toMilliseconds: 1_001)
        bench.stream(TransportBench.second, from: 0, to: 2)
        bench.advance(toMilliseconds: 5_000)
        #expect((57_000...63_000).contains(bench.streamed(to: 1).count))
        #expect(!bench.arrivals.contains { $0.isMessage } && bench.simulation.referee.metrics.messagesLost == 1)
        #expect((2_000...2_050).contains(bench.lastArrival(at: 2)))
    }

    @Test("node links: a fault lowers the rate in its direction while it lasts")
    func fault() throws {
        let fault = "[[fault]]\nkind = \"node-bandwidth\"\nselect = \"node:0\"\ndirection = \"out\"\nrate = \"500kbit/s\"\n"
        let bench = try TransportBench(thin + fault + "at = \"0s\"\nfor = \"1s\"")
        bench.advance(toMilliseconds: 0)
        bench.stream(TransportBench.second, from: 0, to: 1)
        bench.stream(TransportBench.second, from: 2, to: 0)
        bench.advance(toMilliseconds: 5_000)
        #expect((1_480...1_550).contains(bench.lastArrival(at: 1)))
        #expect((990...1_050).contains(bench.lastArrival(at: 0)))
    }

    @Test("node links: without them a write arrives whole, and the canonical form does not mention them")
    func unused() throws {
        let bench = try TransportBench("[[link]]\nbandwidth = \"1Mbit/s\"")
        bench.stream(TransportBench.second, from: 0, to: 1)
        bench.advance(toMilliseconds: 900)
        #expect(bench.arrivals.isEmpty)
        bench.advance(toMilliseconds: 1_000)
        #expect(bench.streamed(to: 1) == TransportBench.second)
        #expect(!bench.simulation.scenario.canonical.contains("network."))
        #expect(throws: ScenarioError.self) { try TransportBench.scenario("[node]\nnetwork.uplink = \"0bit/s\"") }
    }

    @Test("node links: swarms draw thin ones and their fault, and shrinking removes them")
    func drawn() throws {
        let scenario = try TransportBench.scenario(
            """
            [node]
            network.uplink = "1Mbit/s"
            [[node.where]]
            select = "node:1"
            network.downlink = "1Mbit/s"
            [swarm]
            vary = ["node.network.uplink 256kbit/s..100Mbit/s", "node.where.*.network.*"]
            faults = { kinds = "20%", strike = "2%" }
            """)
        let drawn = (1...30).map { scenario.drawn(seed: $0) }
        let uplinks = drawn.compactMap(\.node.machine.uplink)
        #expect(uplinks.count == 30 && uplinks.allSatisfy { (256_000...100_000_000).contains($0) })
        #expect(uplinks.contains { $0 < 1_000_000 } && uplinks.contains { $0 > 20_000_000 })
        #expect(Set(drawn.map(\.nodeOverrides)).count > 20)
        #expect(drawn.contains { $0.faults.contains { $0.kind == FaultKind.nodeBandwidth } })
        let smaller = ShrinkStep.settings.candidates(scenario, violated: "")
        #expect(smaller.contains { $0.node.machine.uplink == nil } && smaller.contains { $0.nodeOverrides.isEmpty })
    }
}
