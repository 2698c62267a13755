// Goal: after a loss on a long link, small chunks also travel in datagrams, and only where that is useful and affordable.
// Method: machines in a `RegionalNet`, where a long link takes 50 ms and a retransmission delays a message.

import Testing

@testable import PatinaCore
@testable import PatinaProtocol

@Suite struct LossyLinkTests {
    private let net = RegionalNet(16, regions: 4)

    /// Writes at host 0 while messages into some regions are delayed. Returns the time to the last host.
    @discardableResult
    private func write(delaying regions: Set<Int> = [], by delay: Duration = .milliseconds(175)) -> Duration {
        net.delay = { regions.contains($0.to % 4) && $0.from % 4 != $0.to % 4 ? delay : .zero }
        return net.write(at: 0).map { $0 ?? .seconds(1_000) }.max() ?? .zero
    }

    private var copiedRegions: Set<Int> { Set(net.datagrams.map { $0.to % 4 }) }

    @Test("lossy links: after one loss, a region no longer waits for retransmissions, until the loss is forgotten")
    func copies() {
        #expect(write(delaying: [1]) > .milliseconds(200) && copiedRegions.isEmpty)
        write()
        let withCopies = net.sent.count { $0.head != nil }
        #expect(net.datagrams.allSatisfy { $0.head?.count == 1 && $0.head?.ticket == nil })
        #expect(Set(net.datagrams.map { $0.head?.route.tree }) == [.first, .second])
        #expect(write(delaying: [1]) < .milliseconds(55) && copiedRegions == [1])
        net.wait(LossyLinks.memory)
        write()
        #expect(copiedRegions.isEmpty)
        #expect(net.sent.count { $0.head != nil } == withCopies, "a gateway forwards a chunk once")
    }

    @Test("lossy links: losses towards two regions start copies to all")
    func everywhere() {
        write(delaying: [1, 2])
        write()
        #expect(copiedRegions == [1, 2, 3])
    }

    @Test("lossy links: jitter and outages start no copies", arguments: [40, 3_000])
    func otherDelays(milliseconds: Int) {
        write(delaying: [1], by: .milliseconds(milliseconds))
        write()
        #expect(copiedRegions.isEmpty)
    }

    @Test("lossy links: copies pause while a link has a standing queue")
    func congestion() {
        for _ in 0..<12 { write(delaying: [1]) }
        #expect(copiedRegions.isEmpty)
        for _ in 0..<20 { write() }
        #expect(copiedRegions == [1])
    }

    @Test("lossy links: large writes and members without the feature get no copies")
    func exclusions() {
        write(delaying: [1])
        net.write(at: 0, pieces: 2)
        #expect(copiedRegions.isEmpty)
        net.writeInTurn(versions: 1, bytes: Limits().datagramBytes - 40)
        #expect(copiedRegions.isEmpty)
        for host in net.hosts { host.context.traits[2].features.remove(.datagramCopies) }
        write()
        #expect(copiedRegions.isEmpty)
    }

    @Test("lossy links: a copy may fill a datagram, and writes on both sides of that size reach every host")
    func sizeLimit() {
        write(delaying: [1])
        write()
        let limit = Limits().datagramBytes
        net.writeInTurn(versions: 1, bytes: 500)
        let fitting = 500 + limit - (net.datagrams.map(\.bytes.count).max() ?? 0)
        for bytes in [fitting, fitting + 1] {
            let before = net.hosts.dropFirst().map(\.arrivals.count)
            net.writeInTurn(versions: 1, bytes: bytes)
            #expect(net.datagrams.map(\.bytes.count).max() == (bytes == fitting ? limit : nil))
            #expect(net.hosts.dropFirst().map(\.arrivals.count) == before.map { $0 + 1 })
        }
    }

    @Test("lossy links: the bytes of copies are limited in each second")
    func budget() {
        var links = LossyLinks()
        let allowed = [0, 1, 2, 1_000].map { links.spend(LossyLinks.bytesPerSecond / 2, now: .zero + .milliseconds($0)) }
        #expect(allowed == [true, true, false, true])
    }

    @Test("lossy links: a handshake is repeated after the round trip that is known for the peer's region")
    func handshakeRetry() {
        let nodes = ["ams", "ams", "iad", "syd", "gru"].enumerated().map { number, region in
            var configuration = Sample.configuration(number)
            configuration.attributes = MemberAttributes(region: region)
            return Node(configuration: configuration, ledger: VersionLedger(), members: [])
        }
        var node = nodes[0]
        node.know(nodes.map(\.asFormedMember), now: .zero)
        node.broadcast.relays.measured(.milliseconds(80), to: nodes[2].broadcast.home)
        node.broadcast.relays.measured(.milliseconds(280), to: nodes[3].broadcast.home)
        let delays = (1...5).map { HandshakeRetry.delay(roundTrip: node.expectedRoundTrip(to: Sample.address($0))) }
        #expect(delays == [30, 120, 300, 300, 300].map { Duration.milliseconds($0) })
    }
}
