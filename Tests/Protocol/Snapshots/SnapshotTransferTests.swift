// Goal: when a snapshot is transferred, that it arrives whole, and that every failure falls back to versions.
// Method: two sync machines that talk to each other; the test plays their stores.

import Testing

@testable import PatinaCore
@testable import PatinaProtocol

@Suite struct SnapshotTransferTests {
    private let sender = Sample.address(1)
    private var installed: SnapshotNotification { .installed(sender: sender, bytes: 41_000) }

    @Test("snapshot: a session that reaches the threshold switches to a snapshot, which arrives whole and is installed")
    func whole() {
        let pair = SnapshotPair()
        pair.talk()
        #expect(
            pair.notifications == [.making(databaseBytes: 50_000), .begun(sender: sender, offset: 0, databaseBytes: 50_000), installed])
        #expect(pair.chunks == 2)
        #expect(pair.laterRequests == 0)
        #expect(pair.notices == [])
        #expect(pair.receiver.sync.own.isEmpty && pair.sender.sync.served.isEmpty)
        // Pieces went out before all was made.
        #expect(pair.tasks.firstIndex(of: .read(offset: 0, count: 1_024)) ?? .max < pair.tasks.firstIndex(of: .make(isFirst: false)) ?? 0)
        pair.pass(.seconds(30), atReceiver: false)
        #expect(pair.tasks.last == .install)
        pair.pass(SnapshotLimits.keeping, atReceiver: false)
        #expect(pair.tasks.last == .dropMade)
    }

    @Test("snapshot: a node that has nothing asks the first member at once, one that has something waits", arguments: [true, false])
    func firstSession(isEmpty: Bool) {
        let pair = SnapshotPair()
        let harness = isEmpty ? pair.receiver : pair.sender
        harness.handle(.memberUp(Sample.actor(1)))
        #expect((harness.openSession(within: .zero) != nil) == isEmpty)
    }

    @Test("snapshot: few bytes of versions, or a peer without the feature, and no word of it is said", arguments: [true, false])
    func silence(isSmall: Bool) {
        let pair = SnapshotPair(features: isSmall ? .snapshots : [])
        if isSmall { pair.chunkBytes = 10 }
        pair.talk()
        #expect(pair.tasks == [] && pair.notifications == [])
        #expect(pair.chunks > 100)
    }

    @Test("snapshot: a peer of which the features were not known at first is asked once they are")
    func featuresLate() {
        let pair = SnapshotPair(features: [])
        pair.talk()
        pair.receiver.context.traits[0].features = .snapshots
        pair.talk()
        #expect(pair.notifications.last == installed)
    }

    @Test("snapshot: a receiver asks with each of its shapes, until the sender accepts one")
    func otherShapes() {
        let pair = SnapshotPair()
        (pair.facts.shape, pair.facts.otherShapes, pair.receiverEstimate.otherShapes) = (6, [8], [7, 8])
        pair.talk()
        #expect(pair.notifications.last == installed && pair.laterRequests == 0)
    }

    @Test("snapshot: a sender that says no is asked for versions in the same session", arguments: 0..<6)
    func declined(reason: Int) {
        let pair = SnapshotPair(senderBytes: reason == 0 ? 0 : 4_096)
        switch reason {
        case 1: pair.facts.wantedCells = 49
        case 2: pair.facts.shape = 6
        case 3: pair.receiverEstimate.freeSpace = 149_999
        case 4: pair.facts.freeSpace = 99_999
        case 5: pair.interfere = { $0 == .assess ? .refused("a table is paused") : nil }
        default: break
        }
        pair.talk()
        let words = ["cannot make", "cheaper", "different tables", "free disk space", "cannot make", "paused"][reason]
        guard case .declined(let text)? = pair.notifications.first else { return #expect(pair.notifications == [.declined(reason: words)]) }
        #expect(text.contains(words))
        #expect(pair.notifications.count == 1)
        #expect(pair.laterRequests > 100)
    }

    @Test("snapshot: an interrupted transfer resumes where it was, with the same snapshot")
    func resumed() {
        let pair = SnapshotPair()
        pair.cutAt = 5_000
        pair.talk()
        let offset = UInt64(pair.written.count)
        #expect((5_000..<41_000).contains(offset))
        pair.talk()
        #expect(pair.notifications.suffix(2) == [.begun(sender: sender, offset: offset, databaseBytes: 50_000), installed])
        #expect(pair.tasks.count { $0 == .make(isFirst: true) } == 1)
    }

    @Test("snapshot: a sender that does not come back is given up, and what has come is dropped")
    func stalled() {
        let pair = SnapshotPair()
        pair.cutAt = 5_000
        pair.talk()
        pair.pass(SnapshotLimits.stall, atReceiver: true)
        #expect(pair.notifications.last == .abandoned(reason: "no data from \(sender) for 60 s"))
        #expect(pair.tasks.last == .dropTaken)
        #expect(pair.receiver.sync.snapshotReceiver.sought == nil)
    }

    @Test("snapshot: a sender that has left is given up at once, but not one that is down", arguments: [Member.State.left, .down])
    func departed(state: Member.State) throws {
        let pair = SnapshotPair()
        pair.cutAt = 5_000
        pair.talk()
        let place = try #require(pair.receiver.context.members.place(of: Sample.actor(1)))
        pair.receiver.context.members[place].state = state
        pair.receiver.context.members.moved(place)
        pair.pass(.seconds(1), atReceiver: true)
        #expect((pair.notifications.last == .abandoned(reason: "\(sender) has left")) == (state == .left))
    }

    @Test("snapshot: what has come is dropped once others have brought all versions, and not before", arguments: [1, 2] as [UInt64])
    func overtaken(first: UInt64) {
        let pair = SnapshotPair()
        pair.cutAt = 5_000
        pair.talk()
        pair.receiver.context.ledger.apply(.completed(Sample.actor(1), versions: first...1_000_000))
        pair.pass(.seconds(20), atReceiver: true)
        #expect(
            (pair.notifications.last == .abandoned(reason: "the missing versions have arrived through sync in the meantime"))
                == (first == 1))
        #expect((pair.receiver.sync.snapshotReceiver.sought == nil) == (first == 1))
    }

    @Test("snapshot: a pause overtakes it and a resumption does not; one that is refused for that bars no other for long")
    func paused() {
        func change(_ version: UInt64, table: String = PauseSwitches.table, causalLength: UInt64) -> Chunk {
            let sentinel = RowChange.Sentinel(columnVersion: causalLength, sequence: 0)
            let row = RowChange(table: 0, key: [1, 9, 7], causalLength: causalLength, sentinel: sentinel, cells: [])
            return Sample.chunk(2, version, body: ChangesetCodec.encode(Changeset(tables: [.init(name: table, columns: [])], rows: [row])))
        }
        let pair = SnapshotPair()
        var kept: [Bool] = []
        pair.interfere = { [unowned pair] task in
            if case .write(offset: 0, _) = task {
                kept = [change(1, causalLength: 1), change(2, table: "t", causalLength: 1), change(3, causalLength: 2)].map {
                    pair.receiver.sync.keep($0, ledger: VersionLedger(), now: pair.receiver.now)
                }
            }
            return task == .install ? .refused("a table is paused") : nil
        }
        pair.talk()
        #expect(kept == [false, true, true])
        #expect(pair.notifications.last == .abandoned(reason: "a table is paused"))
        #expect(pair.receiver.sync.snapshotReceiver.notBefore == pair.receiver.now + SnapshotLimits.pause)
    }

    @Test("snapshot: a store that fails at any step leaves it to versions", arguments: 0..<4)
    func failing(step: Int) {
        let pair = SnapshotPair()
        pair.interfere = { task in
            switch (step, task) {
            case (0, .write(2_048, _)), (1, .install), (2, .make(isFirst: false)), (3, .read(3_072, _, _)): .refused("the disk is full")
            default: nil
            }
        }
        pair.talk()
        pair.talk()
        #expect(!pair.notifications.contains(installed))
        #expect(pair.notifications.count { if case .abandoned = $0 { true } else { false } } == 1)
        #expect(pair.laterRequests > 100)
        #expect(pair.notices == [])
    }

    @Test("snapshot: on a thin link it is requested only if far more is left than was fetched (versions)", arguments: [5, 50] as [UInt64])
    func thinLink(versions: UInt64) throws {
        let harness = SnapshotPair().receiver
        let digest = Fingerprint(high: 1, low: 1)
        let id = try #require(harness.openSession(with: 1, digest: digest))
        let state = PeerState(actors: [ActorState(actor: Sample.actor(1), head: versions)])
        harness.receive(id, .state(.init(fingerprint: digest, isLast: true, state: state)), isFirst: true)
        harness.sendRequests()
        harness.receive(id, .chunk(Sample.chunk(1, versions, body: Array(repeating: 1, count: 5_000))))
        harness.advance(.seconds(30))
        harness.receive(id, .end(remaining: [.versions(Sample.actor(1), 1...(versions - 1))]))
        harness.sendRequests()
        #expect(harness.sync.snapshotReceiver.isIdle == (versions == 5))
    }

    @Test("snapshot: a sender keeps it while a slow receiver acknowledges the pieces that are in flight")
    func slowTail() throws {
        let pair = SnapshotPair(copyBytes: 10_000)
        _ = try pair.askAsAnother(0)
        for _ in 0..<5 {
            pair.pass(SnapshotLimits.keeping / 2, atReceiver: false)
            pair.sender.receive(SessionID(.peer, 1_000), .snapshot(.more))
        }
        #expect(pair.sender.resets == [] && pair.sender.sync.snapshotSender.snapshot != nil)
    }

    @Test("snapshot: a nearer member is asked in place of the server")
    func nearer() throws {
        let pair = SnapshotPair(members: 4)
        for (member, distance) in [(1, 4), (2, 3), (3, 0)] {
            let place = try #require(pair.receiver.context.members.place(of: Sample.actor(member)))
            pair.receiver.context.members[place].roundTripClass = UInt8(distance)
        }
        #expect(pair.talk() == sender)
        #expect(pair.tasks == [])
        #expect(pair.talk() == Sample.address(3))
        #expect(pair.notifications.last == .installed(sender: Sample.address(3), bytes: 41_000))
    }

    @Test("snapshot: of many receivers two share one snapshot, and the others are sent elsewhere")
    func joinStorm() throws {
        let pair = SnapshotPair()
        let harness = pair.sender
        var answers: [SnapshotFrame] = []
        for number in UInt64(0)..<3 {
            let id = SessionID(.peer, number)
            harness.handle(.sessionOpened(id, from: Sample.address(0)))
            harness.receive(id, .greeting(.init(actor: Sample.actor(3), fingerprint: .zero, buckets: [0])), isFirst: true)
            harness.receive(id, .snapshot(.ask(.init(shape: 5, freeSpace: 1 << 30, pieceBytes: 1_024, wants: []))))
            if number == 1 { harness.handle(.snapshotAnswered(.made(bytes: 100, isWhole: false), .make)) }
            if number < 2 { harness.handle(.snapshotAnswered(.facts(pair.facts), .estimate(id))) }
            for case .snapshot(let frame) in try harness.written(isFirst: false) { answers.append(frame) }
        }
        let name = try #require(harness.sync.snapshotSender.snapshot?.name)
        let offer = SnapshotFrame.offer(snapshot: name, offset: 0, databaseBytes: 50_000)
        #expect(answers == [offer, offer, .decline(.busy)])
    }

    @Test("snapshot: an unsolicited snapshot frame ends the session", arguments: [SnapshotFrame.more, .piece([1], isLast: true)])
    func outOfPlace(frame: SnapshotFrame) throws {
        let pair = SnapshotPair()
        let own = try #require(pair.receiver.openSession(with: 1, digest: Fingerprint(high: 1, low: 1)))
        pair.receiver.receive(own, .snapshot(frame), isFirst: true)
        #expect(pair.receiver.resets == [own])
        let served = SessionID(.peer, 0)
        pair.sender.handle(.sessionOpened(served, from: Sample.address(0)))
        pair.sender.receive(served, .snapshot(frame), isFirst: true)
        #expect(pair.sender.resets == [served])
    }

    @Test("snapshot: tasks and results pass through an event log as they are")
    func codec() throws {
        let tasks: [SnapshotTask] = [
            .assess, .write(offset: 7, [1, 2]), .install, .dropTaken, .estimate([.versions(Sample.actor(1), 1...9)]), .make(isFirst: true),
            .read(offset: 300, count: 1_024, keepingFrom: 200), .dropMade,
        ]
        for task in tasks {
            var writer = ByteWriter()
            writer.write(StoreOperation(.snapshot(task)))
            var reader = ByteReader(writer.bytes)
            #expect(try StoreTask(reader.readStoreOperation()) == .snapshot(task))
        }
        let results: [SnapshotResult] = [
            .done, .facts(SnapshotPair().facts), .made(bytes: 9, isWhole: false, isUrgent: true), .piece([3]), .refused("no"),
            .installed([.completed(Sample.actor(2), versions: 1...4)]),
        ]
        for result in results { #expect(StoreReply(StoreResult(.snapshot(result)), answering: .snapshot) == .snapshot(result)) }
    }
}
