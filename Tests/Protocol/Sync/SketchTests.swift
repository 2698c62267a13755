// Goal: sketches name what differs and never hide it, and a peer cannot use them to keep a node busy.

import Testing

@testable import PatinaCore
@testable import PatinaProtocol

@Suite struct SketchTests {
    private let id = SessionID(.peer, 0)

    /// A server that has asked for a sketch.
    private func asking(actors: Int) throws -> SyncHarness {
        let harness = SyncHarness(ledger: SyncPair.ledger(actors: actors))
        let empty = VersionLedger()
        harness.handle(.sessionOpened(id, from: Sample.address(3)))
        harness.receive(
            id, .greeting(.init(actor: Sample.actor(3), fingerprint: .zero, buckets: [0], sample: .coarse(of: empty))), isFirst: true)
        guard case .sample? = try harness.written(isFirst: true).first else { throw MalformedInput("no sample") }
        return harness
    }

    @Test("sketches: what differs is taken out or suspected, however narrow they are (width)", arguments: [1, 7, 9, 40, 512])
    func nothingHidden(width: Int) throws {
        let ours = SyncPair.ledger(actors: 200)
        var theirs = ours
        let actors = ours.actors.prefix(30)
        for actor in actors {
            theirs.apply(.buffered(try #require(ChunkID(actor: actor, version: 30_000, sequences: 0...1, lastSequence: 5))))
        }
        var rest = Sketch(of: ours, width: width)
        rest.subtract(Sketch(of: theirs, width: width))
        let (keys, differing) = (rest.peel(), actors.map(Sketch.key))
        #expect(keys.allSatisfy(differing.contains))
        #expect(differing.allSatisfy { keys.contains($0) || rest.mayHold($0) })
        #expect(rest.isEmpty == (keys == differing))
        #expect(width < 40 || rest.isEmpty)
        #expect(width > 7 || !rest.isEmpty)
    }

    @Test("sketches: the maintained one tracks every kind of change")
    func kept() throws {
        let harness = SyncHarness(ledger: SyncPair.ledger(actors: Sketcher.keptAbove + 1))
        _ = harness.sync.sketcher.sketch(of: harness.context.ledger, width: 1)
        harness.apply(.buffered(Sample.id(1, 5, 0...1, of: 3)))
        harness.apply(.completed(Sample.actor(1), versions: 4...9))
        harness.apply(.completed(Sample.actor(1), versions: 1...3))
        harness.apply(.buffered(Sample.id(2, 5, 0...1, of: 3)))
        let ledger = harness.context.ledger
        #expect(try #require(harness.sync.sketcher.kept) == Sketch(of: ledger, width: Sketch.widthLimit))
        for width in [1, 37, 300] { #expect(harness.sync.sketcher.sketch(of: ledger, width: width) == Sketch(of: ledger, width: width)) }
    }

    @Test("sketches: a key that stands in one row only does not come and go for ever")
    func endless() throws {
        var writer = ByteWriter()
        var honest = Sketch(width: 1)
        honest.add(12_345, key: 77)
        honest.write(to: &writer)
        var reader = ByteReader(writer.bytes.prefix(13) + [UInt8](repeating: 0, count: 36))
        var sketch = try Sketch(from: &reader)
        #expect(sketch.peel() == [77])
        #expect(!sketch.isEmpty)
    }

    @Test(
        "sketches: one without cells, with too many or with fewer than it says is refused (width, bytes)",
        arguments: [(0, 48), (32_769, 1_600_000), (2, 95)])
    func refused(width: UInt64, bytes: Int) {
        var writer = ByteWriter()
        writer.write(SyncFrame.Kind.sketch.rawValue)
        writer.writeVarint(width)
        writer.write(contentsOf: [UInt8](repeating: 0, count: bytes))
        #expect(throws: MalformedInput.self) { try SyncFrame.read(from: ByteReader(writer.bytes)) }
    }

    @Test("sketches: a sample that is of no buckets is refused (bytes)", arguments: [0, 3, 256])
    func badSample(bytes: Int) {
        var writer = ByteWriter()
        writer.write(contentsOf: [SyncFrame.Kind.sample.rawValue, 9])
        writer.writeBytes([UInt8](repeating: 0, count: bytes))
        #expect(throws: MalformedInput.self) { try SyncFrame.read(from: ByteReader(writer.bytes)) }
    }

    @Test("sketches: a server asks twice, then sends all that may differ, and accepts no third")
    func twice() throws {
        let harness = try asking(actors: 400)
        harness.receive(id, .sketch(Sketch(width: 2)))
        guard case .sample? = try harness.written(isFirst: false).first else { throw MalformedInput("no second sample") }
        harness.receive(id, .sketch(Sketch(width: 2)))
        guard case .state(let part)? = try harness.written(isFirst: false).first else { throw MalformedInput("no state") }
        #expect(part.state.actors.map(\.actor) == harness.context.ledger.actors)
        harness.receive(id, .sketch(Sketch(width: 2)))
        #expect(harness.resets == [id])
    }

    @Test(
        "sketches: only a peer that supports it is asked for a wider one; an older release is sent everything (can widen)",
        arguments: [true, false])
    func wider(canWiden: Bool) throws {
        let harness = try asking(actors: 8_000)
        harness.receive(id, .sketch(Sketch(width: Sketch.widthLimit), canWiden: canWiden))
        let frames = try harness.written(isFirst: false)
        guard canWiden else {
            #expect(frames.reduce(0) { if case .state(let part) = $1 { $0 + part.state.actors.count } else { $0 } } == 8_000)
            return
        }
        guard case .wider? = frames.first else { throw MalformedInput("no wider one was asked for") }
        // The same one again could go on for ever.
        harness.receive(id, .sketch(Sketch(width: Sketch.widthLimit), canWiden: true))
        #expect(harness.resets == [id])
    }

    @Test("sketches: a wide one that was not asked for ends the session")
    func unasked() throws {
        let harness = try asking(actors: 400)
        harness.receive(id, .sketch(Sketch(width: Sketch.widthLimit + 1)))
        #expect(harness.resets == [id])
    }

    @Test("sketches: a client widens three times, and a narrow one never (actors at the server)", arguments: [(400, 0), (20_000, 3)])
    func widenings(actors: Int, times: Int) throws {
        let harness = SyncHarness(ledger: SyncPair.ledger(actors: 400))
        let id = try #require(harness.openSession(with: 1, digest: Fingerprint(high: 1, low: 1)))
        harness.receive(id, .sample(.fine(of: SyncPair.ledger(actors: actors)), actors: actors), isFirst: true)
        for round in 0...times {
            harness.receive(id, .wider)
            #expect(harness.resets == (round < times ? [] : [id]))
        }
    }

    @Test("sketches: a client answers two samples, and no third")
    func samples() throws {
        let ledger = SyncPair.ledger(actors: 400)
        let harness = SyncHarness(ledger: ledger)
        let id = try #require(harness.openSession(with: 1, digest: Fingerprint(high: 1, low: 1)))
        for round in 0..<3 {
            harness.receive(id, .sample(.fine(of: ledger), actors: 400), isFirst: round == 0)
            #expect(harness.resets == (round < 2 ? [] : [id]))
        }
    }

    @Test("sketches: updates are what has changed since the state, not since the greeting")
    func news() throws {
        let harness = try asking(actors: 400)
        let actors = harness.context.ledger.actors
        harness.apply(.completed(actors[1], versions: 1...30_000))
        harness.receive(id, .sketch(Sketch(of: harness.context.ledger, width: 2)))
        for actor in [actors[9], actors[2], actors[9]] {
            harness.apply(.completed(actor, versions: 1...(harness.context.ledger.head(of: actor) + 1)))
        }
        for expected in [[actors[2], actors[9]], nil] {
            harness.receive(id, .request(ReadRequest(wants: [.versions(actors[0], 1...1)], byteLimit: 1_000)))
            harness.handle(.read(.read(chunks: [], empties: [EmptyVersions(actor: actors[0], versions: 1...1)], remaining: []), for: id))
            guard case .end(_, let news)? = try harness.written(isFirst: false).last else { throw MalformedInput("no end") }
            #expect(news?.state.actors.map(\.actor) == expected)
        }
    }
}
