// Goal: sessions make lasting progress on slow and resetting links, share their work, and never expose or count what is incomplete.
// Method: one machine; the test plays its servers or clients, frame by frame, with a virtual clock.

import Testing

@testable import PatinaCore
@testable import PatinaProtocol

private let writer = Sample.actor(9)

extension SyncHarness {
    /// Opens a session with a peer that has versions 1 to `head` of the writer, and lets it send its first request.
    fileprivate func fetch(from peer: Int, head: UInt64) throws -> SessionID {
        let digest = Fingerprint(high: UInt64(peer), low: head)
        for other in 1...3 where other != peer { sync.rest(Sample.actor(other), until: now + .seconds(3)) }
        sync.rest(Sample.actor(peer), until: now)
        let id = try #require(openSession(with: peer, digest: digest))
        #expect(opened.map(\.to) == [Sample.address(peer)])
        let state = PeerState(actors: [ActorState(actor: writer, head: head)])
        receive(id, .state(.init(fingerprint: digest, isLast: true, state: state)), isFirst: true)
        sendRequests()
        return id
    }

    fileprivate func respond(_ id: SessionID, _ frames: SyncFrame...) {
        handle(.sessionReceived(id, bytes: Self.bytes(frames, isFirst: false)))
        for chunk in arrived { _ = context.applyQueue.offer(chunk) }
        sendRequests()
    }

    fileprivate func asked(_ id: SessionID) -> [ReadRequest.Want]? { sync.own.first { $0.id == id }?.asked }

    /// The versions of each group that went to the store.
    fileprivate var released: [[UInt64]] {
        together.map { ($0.chunks.map(\.id.version) + $0.empties.flatMap(\.versions)).sorted() }
    }
}

private func chunk(_ version: UInt64, _ ties: ChunkTies, bytes: Int = 3) -> SyncFrame {
    .chunk(Chunk(id: Sample.id(9, version), timestamp: .zero, body: Array(repeating: 7, count: bytes), ties: ties))
}

private func end(left versions: ClosedRange<UInt64>? = nil) -> SyncFrame { .end(remaining: versions.map { [.versions(writer, $0)] } ?? []) }

@Suite struct BrokenSessionTests {
    /// A session that delivered versions 4 and 3 in a finished response, and version 2 in an unfinished one.
    private func broken() throws -> SyncHarness {
        let harness = SyncHarness()
        let id = try harness.fetch(from: 1, head: 4)
        harness.respond(id, chunk(4, .shared), chunk(3, .reduced), end(left: 1...2))
        harness.respond(id, chunk(2, .reduced))
        harness.handle(.sessionLost(id))
        harness.sendRequests()
        #expect(harness.released == [])
        return harness
    }

    @Test("sync: a broken session's held versions are kept, and another server repeats only an unfinished response", arguments: [1, 2])
    func resumed(peer: Int) throws {
        let harness = try broken()
        let id = try harness.fetch(from: peer, head: 4)
        #expect(harness.asked(id) == [.versions(writer, peer == 1 ? 1...1 : 1...2)])
        if peer == 2 { harness.respond(id, chunk(2, .reduced)) }
        harness.respond(id, chunk(1, .reduced), end())
        #expect(harness.released == [[1, 2, 3, 4]])
    }

    @Test("sync: the next session with an interrupted server opens without a pause")
    func noPause() throws {
        let harness = try broken()
        #expect(harness.openSession(within: .seconds(1)) != nil)
        #expect(harness.opened.map(\.to) == [Sample.address(1)])
    }

    @Test("sync: reduced versions are never merged without the versions that only their lost server had")
    func lostServer() throws {
        let harness = SyncHarness()
        let first = try harness.fetch(from: 1, head: 4)
        harness.respond(first, chunk(2, .reduced), end(left: 3...4))
        harness.handle(.sessionLost(first))
        harness.advance(.seconds(6))
        let second = try harness.fetch(from: 2, head: 2)
        harness.respond(second, chunk(1, .shared), end())
        #expect(harness.released == [] && harness.asked(second) == [.versions(writer, 2...2)])
        harness.respond(second, chunk(2, .shared), end())
        #expect(harness.together.map { $0.chunks.map(\.ties) } == [[.shared, .shared]])
        harness.advance(CatchUp.expiry)
        harness.handle(.deadlinePassed(.period))
        harness.sendRequests()
        #expect(harness.released == [] && harness.sync.catchUp.isIdle)
    }

    @Test("sync: the rest of a version whose first chunks are held is requested before anything is merged")
    func halfVersion() throws {
        let harness = SyncHarness()
        let first = try harness.fetch(from: 1, head: 1)
        harness.respond(first, .chunk(Chunk(id: Sample.id(9, 1, 0...4, of: 9), timestamp: .zero, body: [1], ties: .shared)))
        harness.handle(.sessionLost(first))
        let second = try harness.fetch(from: 1, head: 1)
        #expect(harness.released == [] && harness.asked(second) == [.sequences(writer, version: 1, IntervalSet(5...9))])
    }

    @Test("sync: held versions stay held however long the transfer takes")
    func longTransfer() throws {
        let harness = SyncHarness()
        let id = try harness.fetch(from: 1, head: 4)
        harness.respond(id, chunk(4, .shared))
        harness.advance(.seconds(61))
        harness.respond(id, chunk(3, .reduced), end(left: 1...2))
        #expect(harness.finished == [id] && harness.released == [] && harness.sync.keepsBack)
    }

    @Test("sync: a client that is receiving keeps its server alive, and a server allows time for what it has written")
    func liveness() throws {
        let client = SyncHarness()
        let own = try client.fetch(from: 1, head: 4)
        client.advance(.seconds(3))
        client.receive(own, chunk(4, .none))
        #expect("\(try client.written(isFirst: false))" == "\([SyncFrame.keepAlive])")

        let (server, served) = (LargeValueTests.server(), SessionID(.peer, 0))
        server.receive(served, .request(ReadRequest(wants: [.versions(writer, 1...1)], byteLimit: 1_000)))
        let large = Sample.chunk(9, 1, body: Array(repeating: 1, count: 20 * SessionLiveness.leastRate))
        server.handle(.read(.read(chunks: [large], empties: [], remaining: []), for: served))
        for _ in 0..<2 {
            server.advance(.seconds(29))
            server.handle(.deadlinePassed(.session(served)))
            #expect(server.resets == [])
            server.receive(served, .keepAlive)
        }
        server.advance(.seconds(30))
        server.handle(.deadlinePassed(.session(served)))
        #expect(server.resets == [served])
    }
}

@Suite struct SharedWorkTests {
    @Test("sync: a session waits for versions that are in flight elsewhere, does not count them as received, and takes them over")
    func inFlight() throws {
        let harness = SyncHarness(members: 3)
        let first = try harness.fetch(from: 1, head: 4)
        let second = try harness.fetch(from: 2, head: 4)
        #expect(harness.asked(second) == [] && harness.finished == [] && harness.sync.isNewcomer)
        harness.handle(.sessionLost(first))
        harness.sendRequests()
        #expect(harness.asked(second) == [.versions(writer, 1...4)])
    }

    @Test("sync: after a slow response the rest goes to another peer, and the slow one waits")
    func fasterPeer() throws {
        let harness = SyncHarness()
        let slow = try harness.fetch(from: 1, head: 60)
        let fast = try harness.fetch(from: 2, head: 60)
        harness.respond(slow, chunk(60, .none, bytes: 100_000), end(left: 1...59))
        #expect(harness.asked(slow) == [] && harness.asked(fast) == [.versions(writer, 1...59)])
        harness.advance(.milliseconds(1))
        harness.respond(fast, chunk(59, .none, bytes: 100_000), end(left: 1...58))
        #expect(harness.asked(slow) == [] && harness.asked(fast) == [.versions(writer, 1...58)])
    }

    @Test("sync: an overdue response is abandoned only for a server that can resume", arguments: [true, false])
    func overdueResponse(canResume: Bool) throws {
        let harness = SyncHarness { $0.attributes = MemberAttributes(features: .chunkParts) }
        let slow = try harness.fetch(from: 1, head: 4)
        harness.advance(.seconds(6))
        harness.respond(slow, chunk(4, .shared))
        if canResume { harness.context.traits[0].features = .chunkParts }
        let idle = try harness.fetch(from: 2, head: 4)
        #expect(harness.resets == (canResume ? [slow] : []))
        #expect(harness.asked(idle) == (canResume ? [.versions(writer, 1...3)] : []))
    }

    @Test(
        "sync: the size of a request follows the link, and not the server's delay (bytes per second)",
        arguments: [10_000, 100_000, 10_000_000])
    func requestSize(rate: Int) {
        var rates = DeliveryRates(limits: Limits())
        var meter = ResponseMeter(requestedAt: .zero, limit: DeliveryRates.firstRequestBytes)
        let first = Instant.zero + .seconds(5)
        let last = first + .milliseconds(100_000 * 1_000 / rate)
        meter.add(1_000, now: first)
        meter.add(100_000, now: last)
        rates.record(meter, from: writer, now: last)
        #expect(rates.requestBytes(for: writer) == min(max(4 * rate, DeliveryRates.leastRequestBytes), 8 * meter.limit))
    }

    @Test(
        "sync: once a node has caught up, it holds back only the broadcasts of writers whose history it is fetching",
        arguments: [true, false])
    func broadcasts(hasCaughtUp: Bool) throws {
        let harness = SyncHarness()
        (harness.sync.caughtUp.isComplete, harness.sync.isNewcomer) = (hasCaughtUp, false)
        _ = try harness.fetch(from: 1, head: 100)
        let kept = [Sample.chunk(9, 101), Sample.chunk(8, 1)].map {
            harness.sync.keep($0, ledger: harness.context.ledger, now: harness.now)
        }
        #expect(kept == [true, !hasCaughtUp])
    }

    @Test("sync: a node that lacks a few versions of many writers holds back broadcasts only if fetching them takes a while")
    func briefAbsence() throws {
        let harness = SyncHarness()
        harness.sync.isNewcomer = false
        let digest = Fingerprint(high: 1, low: 1)
        let id = try #require(harness.openSession(with: 1, digest: digest))
        let state = PeerState(actors: (5...9).map { ActorState(actor: Sample.actor($0), head: 20) })
        harness.receive(id, .state(.init(fingerprint: digest, isLast: true, state: state)), isFirst: true)
        let isHeldAtFirst = harness.sync.keep(Sample.chunk(9, 21), ledger: harness.context.ledger, now: harness.now)
        harness.advance(.seconds(2))
        harness.handle(.deadlinePassed(.period))
        let isHeldLater = harness.sync.keep(Sample.chunk(9, 22), ledger: harness.context.ledger, now: harness.now)
        #expect(!isHeldAtFirst && isHeldLater)
    }

    @Test("sync: a healthy server's group does not wait for a slow server's")
    func separateGroups() throws {
        let harness = SyncHarness()
        let slow = try harness.fetch(from: 1, head: 100)
        harness.respond(slow, chunk(100, .shared), chunk(1, .shared), end(left: 37...99))
        let healthy = try harness.fetch(from: 2, head: 1)
        #expect(harness.asked(healthy) == [.versions(writer, 1...1)])
        harness.respond(healthy, chunk(1, .shared), end())
        #expect(harness.released == [[1]])
    }

    @Test("sync: a much faster session repeats what a slow one holds, unless the slow one needs nothing else", arguments: [true, false])
    func repeated(hasBacklog: Bool) throws {
        let harness = SyncHarness()
        let (head, large): (UInt64, Int) = (hasBacklog ? 60 : 3, CatchUp.duplicateBytes + 1)
        let slow = try harness.fetch(from: 1, head: head)
        let fast = try harness.fetch(from: 2, head: 3)
        harness.respond(slow, chunk(3, .shared, bytes: large), .end(remaining: [.versions(writer, 1...2), .versions(writer, 4...60)]))
        #expect(harness.asked(fast) == [.versions(writer, 1...2)])
        harness.advance(.milliseconds(1))
        harness.respond(fast, chunk(2, .shared, bytes: large), chunk(1, .shared), end())
        if hasBacklog {
            #expect(harness.released == [] && harness.asked(fast) == [.versions(writer, 3...3)])
            harness.respond(fast, chunk(3, .shared, bytes: large), end())
        }
        #expect(harness.released == [[1, 2, 3]])
    }

    @Test("sync server: a slow client that can resume makes room for another", arguments: [true, false])
    func slowClient(canResume: Bool) throws {
        let (server, slow, next) = (LargeValueTests.server { $0.limits.servedSessions = 1 }, SessionID(.peer, 0), SessionID(.peer, 1))
        let request = ReadRequest(wants: [.versions(writer, 1...1)], byteLimit: 1_000)
        server.receive(slow, canResume ? .resumingRequest(request, []) : .request(request))
        server.handle(.read(.read(chunks: [Sample.chunk(9, 1)], empties: [], remaining: []), for: slow))
        server.advance(ServedSession.slowAfter)
        server.handle(.sessionOpened(next, from: Sample.address(2)))
        #expect(server.finished == [canResume ? slow : next])
        #expect(server.sync.served.map(\.id) == [canResume ? next : slow])
    }
}

@Suite struct LargeValueTests {
    /// A machine with versions 1 and 2 of the writer, which an empty client has greeted.
    static func server(_ configure: (inout NodeConfiguration) -> Void = { _ in }) -> SyncHarness {
        var ledger = VersionLedger()
        ledger.apply(.completed(writer, versions: 1...2))
        let server = SyncHarness(ledger: ledger) {
            $0.attributes = MemberAttributes(features: .chunkParts)
            configure(&$0)
        }
        server.handle(.sessionOpened(SessionID(.peer, 0), from: Sample.address(3)))
        server.receive(SessionID(.peer, 0), .greeting(.init(actor: Sample.actor(3), fingerprint: .zero, buckets: [0])), isFirst: true)
        return server
    }

    private func value(_ salt: UInt8) -> Chunk { Sample.chunk(9, 2, body: Array(repeating: salt, count: 250_000) + [1, 2, 3]) }

    /// Runs up to `responses` exchanges with a new server whose version 2 is `large`. Returns what arrived, and the store's reads.
    private func exchange(_ client: SyncHarness, peer: Int, large: Chunk, responses: Int) throws -> (
        chunks: [Chunk], bytes: Int, reads: Int
    ) {
        let (server, served) = (Self.server(), SessionID(.peer, 0))
        let id = try client.fetch(from: peer, head: 2)
        var result: (chunks: [Chunk], bytes: Int, reads: Int) = ([], 0, 0)
        for _ in 0..<responses where client.finished.isEmpty {
            server.handle(.sessionReceived(served, bytes: client.bytes))
            if let wanted = server.reads.first?.wants.first?.versions {
                result.reads += 1
                let rest: [ReadRequest.Want] = wanted.count == 2 ? [.versions(writer, 1...1)] : []
                let chunk = wanted.contains(2) ? large : Sample.chunk(9, 1)
                server.handle(.read(.read(chunks: [chunk], empties: [], remaining: rest), for: served))
            }
            result.bytes += server.bytes.count
            client.handle(.sessionReceived(id, bytes: server.bytes))
            result.chunks += client.arrived
            for chunk in client.arrived { client.apply(.completed(writer, versions: chunk.id.versions)) }
            client.sendRequests()
            #expect(client.resets == [] && server.resets == [])
        }
        client.handle(.sessionLost(id))
        return result
    }

    @Test("sync: a small version overtakes a large value, which any server resumes unless its value differs", arguments: [true, false])
    func resumed(isSame: Bool) throws {
        let client = SyncHarness {
            $0.attributes = MemberAttributes(features: .chunkParts)
            $0.limits.syncRequestBytes = 40_000
        }
        client.context.traits[0].features = .chunkParts
        let first = try exchange(client, peer: 1, large: value(1), responses: 5)
        #expect(first.chunks == [Sample.chunk(9, 1)])
        #expect(client.sync.partialValues.bytes == 160_000)
        let large = value(isSame ? 1 : 2)
        let second = try exchange(client, peer: 2, large: large, responses: 20)
        #expect(second.chunks == [large] && second.reads == 1)
        #expect(second.bytes / 10_000 == (isSame ? 9 : 25))
    }

    private func part(_ body: [UInt8], _ range: Range<Int>, bytes: [UInt8]? = nil) -> ChunkPart {
        let chunk = Sample.chunk(9, 1, body: bytes ?? Array(body[range]))
        return ChunkPart(chunk: chunk, digest: ChunkPart.digest(of: body), size: body.count, offset: range.lowerBound)
    }

    @Test("partial values: parts may overlap, a part after a hole is ignored, and wrong bytes are detected")
    func joining() throws {
        let body = [UInt8](0..<10)
        var values = PartialValues(limits: Limits())
        let chunks = try [5..<10, 0..<4, 5..<10, 2..<6, 0..<3, 6..<10].map { try values.add(part(body, $0), now: .zero)?.body }
        #expect(chunks == [nil, nil, nil, nil, nil, body])
        _ = try values.add(part(body, 0..<9), now: .zero)
        #expect(throws: MalformedInput.self) { try values.add(part(body, 9..<10, bytes: [0]), now: .zero) }
        #expect(values.bytes == 0)
    }

    @Test("partial values: their number, size and age are bounded (size)", arguments: [10, 100])
    func bounds(size: Int) throws {
        var limits = Limits()
        limits.messageBytes = 100
        var values = PartialValues(limits: limits)
        for salt in UInt8(0)..<20 { _ = try values.add(part(Array(repeating: salt, count: size), 0..<1), now: .zero) }
        #expect(values.resumePoints.count == (size == 10 ? PartialValues.countLimit : PartialValues.sizeFactor))
        #expect(!values.allowsPostponing)
        #expect(throws: MalformedInput.self) { try values.add(part(Array(repeating: 0, count: 101), 0..<1), now: .zero) }
        values.prune(VersionLedger(), now: .zero + PartialValues.expiry)
        #expect(values.resumePoints == [])
    }
}
