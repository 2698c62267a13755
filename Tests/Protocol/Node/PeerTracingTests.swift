// Goal: trace contexts reach every merge, and no node can tell that they were sent.
// Method: one seeded story runs with and without the tracing layers, and the hashes of all events and effects are compared.

import Testing

@testable import PatinaCore
@testable import PatinaProtocol
@testable import PatinaTracing

private func makeTracer(seed: Int = 0) -> Tracer {
    Tracer(sampler: TraceSampler(), queueSize: 100_000, seed: mixed(UInt64(seed)), now: { .zero }, wallClock: { 0 })
}

/// Three regions and a fanout of two, so that most nodes get a write from a relay.
private final class TracedStory {
    static let size = 9

    let cluster: TestCluster
    let tracers = (0..<size).map(makeTracer)
    var commits: [SpanContext] = []
    /// The nodes that got a context directly from the writer.
    var direct: Set<Address> = []

    init(tracing: [Int], advertising: [Int] = Array(0..<size), loss: UInt32 = 0) {
        cluster = TestCluster(Self.size, seed: 3) { configuration in
            let number = (0..<Self.size).first { Sample.actor($0) == configuration.actor } ?? 0
            let features: MemberFeatures = advertising.contains(number) ? [.offers, .traceContexts] : .offers
            configuration.attributes = MemberAttributes(host: nil, region: "r\(number % 3)").with(features: features)
            configuration.broadcast.fanout = 2
        }
        let layers = (0..<Self.size).map { tracing.contains($0) ? PeerTracing(tracers[$0], for: Sample.configuration($0)) : nil }
        cluster.incoming = { number, event, now in layers[number].map { Event($0.incoming(.event(event), now: now)) } ?? event }
        cluster.outgoing = { [unowned self] number, effect, now in
            let sent = layers[number]?.outgoing(effect, now: now) ?? effect
            if number == 0, commits.count == 1, sent != effect, case .sendMessage(let peer, _) = sent { direct.insert(peer) }
            return sent
        }
        cluster.run(for: .seconds(5))
        (cluster.tracesEffects, cluster.lossPartsPerMillion) = (true, loss)
        for version in 1...4 as ClosedRange<UInt64> { write(version, chunks: version) }
        // Lost broadcasts leave work for sync.
        cluster.filter = { _, effect in if case .sendMessage(_, let bytes) = effect { !Envelope.isBroadcast(bytes) } else { true } }
        cluster.transact(1)
        cluster.run(for: .seconds(5))
        cluster.filter = nil
    }

    func write(_ version: UInt64, chunks: UInt64, bytes: Int = 20) {
        guard let span = tracers[0].start("commit", .producer, parent: nil) else { return }
        span.wrote(ActorVersion(Sample.actor(0), version))
        commits.append(span.context)
        #expect(cluster.transact(0, chunks: chunks, bytes: bytes) == version)
        cluster.run(for: .milliseconds(100))
    }

    var hash: Fingerprint { cluster.trace.finish() }
}

@Suite struct PeerTracingTests {
    private let everyone = Array(0..<TracedStory.size)

    @Test("tracing: every node has the same events and effects as without it", arguments: [0, 100_000] as [UInt32])
    func noDecisionChanges(loss: UInt32) {
        let expected = TracedStory(tracing: [], loss: loss).hash
        #expect(TracedStory(tracing: everyone, loss: loss).hash == expected)
        // The comparison must fail if contexts are not removed. The nodes skip them then, as older releases do.
        let leaking = TracedStory(tracing: [0], loss: loss)
        #expect(leaking.hash != expected)
        #expect(leaking.cluster.run(atMost: .seconds(60)) { $0.isConverged } != nil)
        #expect(!leaking.cluster.notices.contains { if case .malformed = $0.notice { true } else { false } })
    }

    @Test("tracing: a member without the feature gets no context")
    func negotiated() {
        let some = [0, 1, 2, 4, 6]
        #expect(TracedStory(tracing: some, advertising: some).hash == TracedStory(tracing: [], advertising: some).hash)
    }

    @Test("tracing: each node records one merge for each write, also behind a relay and for an offer")
    func merges() {
        let story = TracedStory(tracing: everyone)
        story.cluster.tracesEffects = false
        story.write(5, chunks: 20, bytes: 8_000)
        story.cluster.run(for: .seconds(3))
        #expect((1..<TracedStory.size - 1).contains(story.direct.count))
        let spans = story.tracers.map { $0.queue.take(atMost: .max) }
        for own in spans.dropFirst() {
            let merges = own.filter { $0.name == "merge" }
            #expect(merges.map(\.parentID) == story.commits.map(\.spanID))
            #expect(merges.map(\.context.traceLow) == story.commits.map(\.traceLow))
        }
        let clients = Set(spans.joined().filter { $0.name == "sync" }.map(\.context.spanID))
        let parents = spans.joined().filter { $0.name == "serve sync" }.compactMap(\.parentID)
        #expect(!parents.isEmpty && clients.isSuperset(of: parents))
    }
}

@Suite struct TracedMessageTests {
    private let sender = makeTracer(seed: 1)
    private let receiver = makeTracer(seed: 2)
    private let version = ActorVersion(Sample.actor(0), 1)
    private let peer = Sample.address(1)

    /// A datagram with one sampled write, before and after the sender's layer.
    private func datagram(size: Int = 20, at now: Instant = .zero) throws -> (plain: [UInt8], sent: [UInt8]) {
        let layer = PeerTracing(sender, for: Sample.configuration(0))
        let row = MemberChanges.Row(
            record: MemberRecord(actor: Sample.actor(1), address: peer, generation: 1), state: .alive,
            attributes: MemberAttributes(host: nil, region: nil).with(features: .traceContexts), roundTripClass: nil)
        _ = layer.outgoing(.showMembers(MemberChanges(rows: [row])), now: .zero)
        sender.start("commit", .producer, parent: nil)?.wrote(version)
        let id = try #require(ChunkID(actor: version.actor, version: 1, sequences: 0...0, lastSequence: 0))
        let chunk = Chunk(id: id, timestamp: HybridTimestamp(ntp64: 1), body: Array(repeating: 0, count: size))
        var writer = Envelope(cluster: 7, kind: .broadcast).writer()
        writer.write(.eager, hops: 1, chunk: EncodedChunk(chunk).bytes)
        guard case .sendDatagram(_, let sent) = layer.outgoing(.sendDatagram(to: peer, bytes: writer.bytes), now: now) else {
            return ([], [0])
        }
        return (writer.bytes, sent)
    }

    @Test("tracing: a context costs 45 bytes, and is left out if it does not fit or has expired")
    func bounds() throws {
        let sizes = try [datagram(), datagram(size: 1_100), datagram(at: .zero + TraceLimits.contextLifetime)]
        #expect(sizes.map { $0.sent.count - $0.plain.count } == [45, 0, 0])
    }

    @Test("tracing: a context that arrives after the merge, and twice, gives one span")
    func lateContext() throws {
        let (layer, (plain, sent)) = (PeerTracing(receiver, for: Sample.configuration(1)), try datagram())
        _ = layer.outgoing(.notify(.versionApplied(version.actor, version: 1)), now: .zero)
        for _ in 0..<2 {
            let input = layer.incoming(.event(.datagramReceived(from: peer, bytes: sent)), now: .at(milliseconds: 5))
            #expect(input == .event(.datagramReceived(from: peer, bytes: plain)))
        }
        #expect(receiver.queue.take(atMost: 9).map(\.name) == ["merge"])
    }

    @Test("tracing: a session's context is removed even if the envelope arrives alone", arguments: 0...4)
    func splitEnvelope(cut: Int) {
        let (layer, id) = (PeerTracing(receiver, for: Sample.configuration(1)), SessionID(.peer, 0))
        let plain = Envelope(cluster: 7, kind: .sync).wrap([1, 14])
        let sent = TraceCarrier(cluster: 7).adding(Array(repeating: 1, count: 24) + [0], toSession: plain)
        _ = layer.incoming(.event(.sessionOpened(id, from: peer)), now: .zero)
        for (bytes, expected) in [(sent[..<cut], plain[..<cut]), (sent[cut...], plain[cut...])] {
            let input = layer.incoming(.event(.sessionReceived(id, bytes: Array(bytes))), now: .zero)
            #expect(input == .event(.sessionReceived(id, bytes: Array(expected))))
        }
        _ = layer.outgoing(.finishSession(id), now: .zero)
        #expect(receiver.queue.take(atMost: 9).map(\.parentID) == [0x0101_0101_0101_0101])
    }

    @Test("tracing: mutated contexts from a peer never crash")
    func mutations() throws {
        let (layer, sent) = (PeerTracing(receiver, for: Sample.configuration(1)), try datagram().sent)
        let context = Array(repeating: 1, count: 24) + [3] + Array("a=b".utf8)
        let opening = TraceCarrier(cluster: 7).adding(context, toSession: Envelope(cluster: 7, kind: .sync).wrap([1, 14]))
        var mutator = Mutator(seed: 1)
        var stripped = 0
        for number in 0..<3_000 as Range<UInt64> {
            let (id, bytes) = (SessionID(.peer, number), mutator.mutate(sent))
            _ = layer.incoming(.event(.sessionOpened(id, from: peer)), now: .zero)
            _ = layer.incoming(.event(.sessionReceived(id, bytes: mutator.mutate(opening))), now: .zero)
            let input = NodeInput.event(.messageReceived(from: peer, bytes: bytes))
            if layer.incoming(input, now: .zero) != input { stripped += 1 }
        }
        #expect((1..<3_000).contains(stripped))
    }
}
