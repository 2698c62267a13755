// Goal: the versions of built-in tables pass a backlog, but never without what has overwritten them.
// Method: a sync machine whose ordinary session gets no response is fed the frames of its extra session.

import Testing

@testable import PatinaCore
@testable import PatinaProtocol

@Suite struct BuiltInCatchUpTests {
    private static func body(_ tables: String...) -> [UInt8] {
        ChangesetCodec.encode(Changeset(tables: tables.map { Changeset.Table(name: $0, columns: []) }))
    }

    private static func state(upTo head: UInt64) -> SyncFrame.StateFrame {
        var ledger = VersionLedger()
        ledger.apply(.completed(Sample.actor(1), versions: 1...head))
        return SyncFrame.StateFrame(fingerprint: ledger.fingerprint, isLast: true, state: ledger.state(of: [Sample.actor(1)]))
    }

    private static func chunk(_ version: UInt64, _ ties: ChunkTies, body: [UInt8] = body("consul_checks")) -> Chunk {
        var chunk = Sample.chunk(1, version, body: body)
        chunk.ties = ties
        return chunk
    }

    /// A node that has been fetching 5,000 versions for a second, and the timer of its reviews.
    private func delayed(peers: MemberFeatures = .builtInsFirst) throws -> (SyncHarness, timer: SessionID) {
        var ledger = VersionLedger()
        ledger.apply(.completed(Sample.actor(1), versions: 1...1))
        let harness = SyncHarness(members: 2, ledger: ledger) { $0.attributes = $0.attributes.with(features: .builtInsFirst) }
        harness.context.traits[0].features = peers
        let id = try #require(harness.openSession(with: 1, digest: Self.state(upTo: 5_000).fingerprint))
        harness.receive(id, .state(Self.state(upTo: 5_000)), isFirst: true)
        harness.sendRequests()
        harness.advance(BuiltInCatchUp.interval)
        harness.handle(.deadlinePassed(.request(id)))
        return (harness, id)
    }

    @Test("built-in tables: only their broadcasts pass a backlog")
    func broadcasts() throws {
        let (harness, _) = try delayed()
        let bodies = [Self.body("consul_checks", "consul_services"), Self.body("consul_checks", "items"), Self.body("items"), []]
        let held = bodies.map { harness.sync.keep(Sample.chunk(1, 5_001, body: $0), ledger: harness.context.ledger, now: harness.now) }
        #expect(held == [false, true, true, true])
    }

    @Test("built-in tables: an older peer is not asked")
    func olderPeer() throws { #expect(try delayed(peers: []).0.opened.isEmpty) }

    @Test("built-in tables: their group waits for what the server gained meanwhile, and for nothing else")
    func group() throws {
        let (harness, timer) = try delayed()
        let id = try #require(harness.opened.first?.id)
        harness.receive(id, .state(Self.state(upTo: 5_000)), isFirst: true)
        guard case .request(let request)? = try harness.written(isFirst: false).first else { throw MalformedInput("no request") }
        #expect(request.selectsBuiltIns && request.wants == [.versions(Sample.actor(1), 2...5_000)])
        harness.receive(id, .chunk(Self.chunk(7, .reduced)), .end(remaining: [], updates: Self.state(upTo: 5_002)))
        #expect(try harness.requested == [.versions(Sample.actor(1), 5_001...5_002)] && harness.together.isEmpty)
        harness.receive(id, .chunk(Self.chunk(5_002, .shared)), .end(remaining: []))
        #expect(harness.together.map { $0.chunks.map(\.id.version) } == [[7, 5_002]] && harness.finished == [id])

        // The next session does not ask for the other versions again.
        for version: UInt64 in [7, 5_002] { harness.apply(.completed(Sample.actor(1), versions: version...version)) }
        harness.advance(BuiltInCatchUp.interval)
        harness.handle(.deadlinePassed(.request(timer)))
        harness.receive(try #require(harness.opened.first?.id), .state(Self.state(upTo: 5_003)), isFirst: true)
        #expect(try harness.requested == [.versions(Sample.actor(1), 5_003...5_003)])
    }

    @Test("built-in tables: a reduced version waits for a transaction that also wrote other tables")
    func mixed() throws {
        let (harness, _) = try delayed()
        let id = try #require(harness.opened.first?.id)
        harness.receive(id, .state(Self.state(upTo: 5_000)), isFirst: true)
        harness.receive(
            id, .chunk(Self.chunk(9, .none, body: [])), .chunk(Self.chunk(8, .shared)), .chunk(Self.chunk(7, .reduced)), .end(remaining: [])
        )
        #expect(harness.together.map { $0.chunks.map(\.id.version) } == [[8]])
    }

    @Test("built-in tables: only the reduced versions that the server names wait for such a transaction", arguments: [false, true])
    func dependent(isNeeded: Bool) throws {
        let (harness, _) = try delayed(peers: [.builtInsFirst, .builtInDependencies])
        func name(_ version: UInt64, _ name: MixedVersionName, _ ties: ChunkTies = .reduced) -> SyncFrame {
            .chunk(Chunk(id: Self.chunk(version, ties).id, timestamp: name.timestamp, body: [], ties: ties))
        }
        let id = try #require(harness.opened.first?.id)
        harness.receive(id, .state(Self.state(upTo: 5_000)), isFirst: true)
        harness.receive(
            id, name(9, .write(table: isNeeded ? 0 : 2), .none), .chunk(Self.chunk(8, .shared)), .chunk(Self.chunk(7, .reduced)),
            name(7, .write(table: 0)), .chunk(Self.chunk(6, .reduced)), name(6, .deletion(table: 0)), .chunk(Self.chunk(5, .reduced)),
            name(5, .deletion(table: 5)), .end(remaining: []))
        // Version 7 may have deleted a row of version 6, but none in the table of version 5.
        #expect(harness.together.map { $0.chunks.map(\.id.version) } == [isNeeded ? [8, 5] : [8, 7, 6, 5]])
    }

    @Test("built-in tables: a chunk that was not requested ends the session, and nothing of it is stored")
    func unrequested() throws {
        let (harness, _) = try delayed()
        let id = try #require(harness.opened.first?.id)
        harness.receive(id, .state(Self.state(upTo: 5_000)), isFirst: true)
        harness.receive(id, .chunk(Self.chunk(8, .shared)), .chunk(Self.chunk(6_000, .shared)), .end(remaining: []))
        #expect(harness.resets == [id] && harness.together.isEmpty && harness.sync.builtIns?.session == nil)
    }
}
