// Goal: a large snapshot with one fast receiver needs no file, and delays no other receiver for long.
// Method: two sync machines talk to each other; the fake store refuses what it was asked to forget.

import Testing

@testable import PatinaCore
@testable import PatinaProtocol

@Suite struct SnapshotPacerTests {
    /// What is made whatever the receiver does, with the threshold of the pair.
    private static let shared = 32 * 4_096
    private let pair = SnapshotPair(copyBytes: 400_000)
    private let installed = SnapshotNotification.installed(sender: Sample.address(1), bytes: 400_000)

    private func breakOff(at bytes: Int) {
        pair.cutAt = bytes
        pair.talk()
    }

    @Test("snapshot: behind its first bytes it is made a window ahead of its receiver, and forgotten a window behind")
    func inStep() {
        pair.talk()
        #expect(pair.notifications.last == installed)
        #expect((1...(2 * SnapshotLimits.window * 1_024 + 10_240 + 1_024)).contains(pair.mostHeld))
    }

    @Test("snapshot: one that is made in step goes on after a break at any byte", arguments: (9..<29).map { $0 * 13_000 })
    func resumed(at bytes: Int) {
        breakOff(at: bytes)
        #expect(pair.held.upperBound < bytes + 45_000)
        pair.talk()
        #expect(pair.notifications.last == installed)
        #expect(pair.tasks.count { $0 == .make(isFirst: true) } == 1)
    }

    @Test("snapshot: making waits for no receiver that is slow")
    func slow() {
        breakOff(at: 5_000)
        pair.pass(.seconds(5), atReceiver: false)
        #expect((Self.shared..<Self.shared + 10_240).contains(pair.held.upperBound))
        pair.pass(.seconds(20), atReceiver: false)
        #expect(pair.held == 0..<400_000)
        pair.talk()
        #expect(pair.notifications.last == installed && pair.held.lowerBound == 0)
    }

    @Test("snapshot: making waits for no receiver once the write-ahead log is long")
    func urgent() {
        pair.isLogLong = true
        breakOff(at: 5_000)
        #expect(pair.held == 0..<400_000)
    }

    @Test("snapshot: a receiver that was turned away by its only sender asks again within seconds")
    func again() throws {
        for number in UInt64(0)..<2 { _ = try pair.askAsAnother(number) }
        for _ in 0..<3 { pair.talk() }
        #expect(pair.notifications.last == .declined(reason: "\(Sample.address(1)) is busy sending a snapshot to other nodes"))
        #expect(
            pair.receiver.sync.snapshotReceiver.notBefore <= pair.receiver.now + SnapshotLimits.busyPause
                && pair.receiver.sync.snapshotReceiver.tried.isEmpty)
    }

    @Test("snapshot: a receiver earns time by what it has taken, but none for taking nothing")
    func earned() {
        var pace = SnapshotPacer(copyBytes: 8 << 20, pieceBytes: 256 << 10, now: .zero)
        pace.follow(SnapshotProgress(pieceBytes: 256 << 10, offset: 100 * SnapshotLimits.leastPace))
        func isAwaited(at now: Int, lastPiece: Int) -> Bool {
            var tended = pace
            tended.tend(usedAt: .zero + .seconds(lastPiece), now: .zero + .seconds(now))
            return !tended.wantsMore(than: 10 << 30)
        }
        #expect(isAwaited(at: 109, lastPiece: 108))
        #expect(!isAwaited(at: 111, lastPiece: 110))
        #expect(isAwaited(at: 59, lastPiece: 50))
        #expect(!isAwaited(at: 61, lastPiece: 50))
    }

    @Test("snapshot: a second receiver that comes early shares it, and nothing is forgotten")
    func early() throws {
        breakOff(at: 50_000)
        let name = try #require(pair.sender.sync.snapshotSender.snapshot?.name)
        #expect(try pair.askAsAnother(0) == .offer(snapshot: name, offset: 0, databaseBytes: 50_000))
        pair.talk()
        #expect(pair.notifications.last == installed && pair.held == 0..<400_000)
    }

    @Test("snapshot: who asks for what is forgotten is turned away, and is given a new one as soon as the first receiver is through")
    func late() throws {
        breakOff(at: 200_000)
        let name = try #require(pair.sender.sync.snapshotSender.snapshot?.name)
        #expect(try pair.askAsAnother(0) == .decline(.busy))
        #expect(try pair.askAsAnother(1, resuming: (name, 1_024)) == .decline(.busy))
        pair.talk()
        #expect(pair.notifications.last == installed && pair.tasks.contains(.dropMade))
        guard case .offer(let snapshot, 0, _)? = try pair.askAsAnother(2) else { throw MalformedInput("no offer") }
        #expect(snapshot != name)
    }

    @Test("snapshot: a restarted receiver gets a new one at once, unless another node shares the old one", arguments: [false, true])
    func restarted(isShared: Bool) throws {
        breakOff(at: isShared ? 50_000 : 200_000)
        if isShared {
            pair.pass(SnapshotLimits.freshness / 2, atReceiver: false)
            _ = try pair.askAsAnother(0)
            pair.pass(SnapshotLimits.freshness / 2, atReceiver: false)
        }
        pair.restartReceiver()
        pair.talk()
        #expect((pair.notifications.last == installed) == !isShared)
        #expect(pair.tasks.count { $0 == .make(isFirst: true) } == (isShared ? 1 : 2))
    }

    @Test("snapshot: a session that broke unnoticed does not end the transfer when its last ack arrives")
    func stale() throws {
        breakOff(at: 200_000)
        let name = try #require(pair.sender.sync.snapshotSender.snapshot?.name)
        _ = try pair.askAsAnother(0, resuming: (name, UInt64(pair.written.count)))
        breakOff(at: 300_000)
        pair.sender.receive(SessionID(.peer, 1_000), .snapshot(.more))
        #expect(!pair.sender.outputs.contains { if case .snapshot = $0 { true } else { false } })
        pair.talk()
        #expect(pair.notifications.last == installed)
    }
}
