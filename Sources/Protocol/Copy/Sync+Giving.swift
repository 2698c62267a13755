/// The one copy that a node keeps for others.
struct CopyGiver: Sendable {
    struct Made: Sendable {
        /// Drawn, so that no later copy of this node, and none of a later process, is taken for it. Never 0.
        let name: UInt64
        let shape: UInt64
        let begunAt: Instant
        var usedAt: Instant
        var pace: CopyPace
        /// Nil once it was offered to a second node.
        var onlyTaker: Address?
        /// Nil until the store has begun.
        var bytes: UInt64?
        var isWhole = false

        func hasPiece(for transfer: CopyTransfer) -> Bool {
            // A session that broke unnoticed falls behind the one in which its taker went on.
            guard let bytes, !transfer.isOver, transfer.credit > 0, transfer.offset >= pace.kept else { return false }
            return isWhole || bytes > transfer.offset + UInt64(transfer.pieceBytes)
        }
    }

    var made: Made?
    /// The store has a task of the giver in hand.
    var isStoreBusy = false
    /// The store has a copy that is of no more use.
    var hasStaleCopy = false
    /// After one that could not be made.
    var notBefore = Instant.zero
}

/// How far a taker has been served.
struct CopyTransfer: Sendable {
    let pieceBytes: Int
    var offset: UInt64
    /// Pieces that may be sent before the taker says more.
    var credit = CopyLimits.window
    var isOver = false
}

/// The giver's side of a copy (`docs/internals/snapshot-transfer.md`). Pieces are sent while the rest is made.
extension Sync {
    private var takers: Int { served.count(where: \.isOfCopy) }

    mutating func giverReceived(_ frame: CopyFrame, at index: Int, now: Instant, into outputs: inout [Output]) throws(MalformedInput) {
        switch (served[index].state, frame) {
        case (.idle, .ask(let ask)):
            // Whoever catches up may have versions without what has overwritten them.
            let isBehind = taker.phase != .idle || catchUp.isOverflown || own.contains { $0.isFarBehind && $0.isFetching }
            guard copies, !isBehind, now >= giver.notBefore else { return decline(.unable, at: index, into: &outputs) }
            let isInTheWay = place(for: ask, now: now) == nil
            // Its taker has lost what it had, as by a restart: nobody will come for the rest.
            let isForsaken = isInTheWay && giver.made?.onlyTaker == served[index].client
            // One place is left for sessions of the usual kind.
            guard isForsaken || (!isInTheWay && takers < max(1, min(CopyLimits.takers, limits.servedSessions - 1))) else {
                return decline(.busy, at: index, into: &outputs)
            }
            served[index].state = .estimating(ask)
            if isForsaken { dropMade(now: now, into: &outputs) }
        case (.giving(var transfer), .more):
            guard transfer.credit < CopyLimits.window else { throw MalformedInput("thanks for a piece that was not sent") }
            transfer.credit += 1
            served[index].state = .giving(transfer)
        default: throw MalformedInput("a frame that is out of place")
        }
        giveOn(into: &outputs)
    }

    private mutating func decline(_ reason: CopyFrame.Reason, at index: Int, into outputs: inout [Output]) {
        served[index].state = .idle
        write(.decline(reason), to: served[index].id, into: &outputs)
    }

    /// Gives the store its next task, if its hands are free.
    private mutating func giveOn(into outputs: inout [Output]) {
        guard !giver.isStoreBusy, let (task, purpose) = nextTask() else { return }
        giver.isStoreBusy = true
        if purpose == .dropMade { giver.hasStaleCopy = false }
        outputs.append(.copy(task, purpose))
    }

    private mutating func nextTask() -> (CopyTask, CopyPurpose)? {
        if giver.hasStaleCopy { return (.dropMade, .dropMade) }
        var next: (id: SessionID, transfer: CopyTransfer)?
        for session in served {
            if case .estimating(let ask) = session.state { return (.estimate(ask.wants), .estimate(session.id)) }
            guard case .giving(let transfer) = session.state, giver.made?.hasPiece(for: transfer) == true else { continue }
            // Who waits most comes first.
            if transfer.credit > next?.transfer.credit ?? 0 { next = (session.id, transfer) }
        }
        guard var made = giver.made else { return nil }
        if let (id, transfer) = next, let bytes = made.bytes {
            made.pace.follow(transfer)
            giver.made = made
            let count = Int(min(UInt64(transfer.pieceBytes), bytes - transfer.offset))
            return (.read(offset: transfer.offset, count: count, keepingFrom: made.pace.kept), .read(id))
        }
        return made.isWhole || !made.pace.wantsMore(than: made.bytes ?? 0) ? nil : (.make(isFirst: made.bytes == nil), .make)
    }

    mutating func giverAnswered(_ result: CopyResult, _ purpose: CopyPurpose, now: Instant, into outputs: inout [Output]) {
        giver.isStoreBusy = false
        switch (purpose, result) {
        case (.estimate(let id), _):
            guard let index = served.firstIndex(where: { $0.id == id }), case .estimating(let ask) = served[index].state else { break }
            served[index].heardAt = now
            if let reason = offer(ask, result, at: index, now: now, into: &outputs) { decline(reason, at: index, into: &outputs) }
        case (.make, .made(let bytes, let isWhole, let isUrgent)) where bytes > giver.made?.bytes ?? 0:
            giver.made?.bytes = bytes
            giver.made?.isWhole = isWhole
            if isUrgent { giver.made?.pace.hurry() }
        case (.read(let id), .piece(let bytes)):
            guard let index = served.firstIndex(where: { $0.id == id }), case .giving(var transfer) = served[index].state,
                let made = giver.made
            else { break }
            transfer.offset = min(transfer.offset + UInt64(bytes.count), made.bytes ?? 0)
            transfer.credit -= 1
            transfer.isOver = made.isWhole && transfer.offset == made.bytes
            served[index].state = .giving(transfer)
            served[index].heardAt = now
            giver.made?.usedAt = now
            write(.piece(bytes, isLast: transfer.isOver), to: id, into: &outputs)
        case (.make, _), (.read, _):
            outputs.append(.copyNews(.notMade(reason: result.failure)))
            giver.notBefore = now + CopyLimits.pause
            dropMade(now: now, into: &outputs)
        case (.dropMade, _), (.assess, _), (.write, _), (.install, _), (.dropTaken, _): break
        }
        giveOn(into: &outputs)
    }

    private enum Place: Hashable {
        case resumed, shared, new
    }

    /// Which copy a taker would be given. Nil while the one that is there is in the way.
    private func place(for ask: CopyFrame.Ask, now: Instant) -> Place? {
        guard let made = giver.made else { return .new }
        if made.name == ask.copy, ask.offset >= made.pace.kept, ask.offset < made.bytes ?? 0 { return .resumed }
        if now - made.begunAt < CopyLimits.freshness { return made.pace.kept == 0 ? .shared : nil }
        // Somebody takes the old one, or may come back for the rest of it.
        let isGiving = served.contains { if case .giving = $0.state { true } else { false } }
        return isGiving || now - made.usedAt < CopyLimits.stall ? nil : .new
    }

    /// Offers the copy that is there, or a new one. Returns why not.
    private mutating func offer(
        _ ask: CopyFrame.Ask, _ result: CopyResult, at index: Int, now: Instant, into outputs: inout [Output]
    ) -> CopyFrame.Reason? {
        guard case .facts(let facts) = result else { return .unable }
        guard facts.shape == ask.shape else { return .otherShape }
        guard facts.isWorthCopy(least: configuration.copyBytes) else { return .notWorth }
        guard facts.databaseBytes <= ask.room / CopyLimits.takerRoom else { return .noRoom }
        var offset: UInt64 = 0
        switch place(for: ask, now: now) {
        case nil: return .busy
        case .resumed: offset = ask.offset
        case .shared:
            guard giver.made?.shape == ask.shape else { return .busy }
            giver.made?.pace.hurry()
        case .new:
            guard facts.databaseBytes <= facts.room / CopyLimits.giverRoom, now >= giver.notBefore else { return .unable }
            let pace = CopyPace(copyBytes: configuration.copyBytes, pieceBytes: ask.pieceBytes, now: now)
            giver.made = CopyGiver.Made(
                name: random.next() | 1, shape: facts.shape, begunAt: now, usedAt: now, pace: pace, onlyTaker: served[index].client)
            outputs.append(.copyNews(.making(databaseBytes: facts.databaseBytes)))
        }
        giver.made?.usedAt = now
        if giver.made?.onlyTaker != served[index].client { giver.made?.onlyTaker = nil }
        served[index].state = .giving(CopyTransfer(pieceBytes: ask.pieceBytes, offset: offset))
        let offer = CopyFrame.offer(copy: giver.made?.name ?? 0, offset: offset, databaseBytes: facts.databaseBytes)
        write(offer, to: served[index].id, into: &outputs)
        return nil
    }

    private mutating func dropMade(now: Instant, into outputs: inout [Output]) {
        (giver.made, giver.hasStaleCopy) = (nil, true)
        for session in served {
            if case .giving = session.state { reset(session.id, now: now, into: &outputs) }
        }
    }

    /// A taker has ended its session in good order. A copy that nobody else can have makes way for the next one.
    mutating func giverFinished(_ session: ServedSession, now: Instant, into outputs: inout [Output]) {
        guard case .giving(let transfer) = session.state, transfer.isOver, giver.made?.pace.kept ?? 0 > 0 else { return }
        dropMade(now: now, into: &outputs)
        giveOn(into: &outputs)
    }

    /// With every round: stops waiting for a slow taker, and drops a copy that nobody wants any more.
    mutating func tendGiving(now: Instant, into outputs: inout [Output]) {
        guard let made = giver.made else { return }
        giver.made?.pace.tend(usedAt: made.usedAt, now: now)
        if !giver.isStoreBusy, now - made.usedAt >= CopyLimits.keeping { dropMade(now: now, into: &outputs) }
        giveOn(into: &outputs)
    }
}

extension ServedSession {
    fileprivate var isOfCopy: Bool {
        switch state {
        case .estimating, .giving: true
        case .opened, .comparing, .idle, .reading, .examining: false
        }
    }
}
