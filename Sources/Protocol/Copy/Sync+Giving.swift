/// The one copy that a node keeps for others.
struct CopyGiver: Sendable {
    struct Made: Sendable {
        /// Drawn, so that no later copy of this node, and none of a later process, is taken for it. Never 0.
        let name: UInt64
        let shape: UInt64
        let begunAt: Instant
        var usedAt: Instant
        /// Nil until the store has begun.
        var bytes: UInt64?
        var isWhole = false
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

/// The giver's side of a copy (`docs/copies.md`). Pieces are sent while the rest is made, and making waits for no taker: the snapshot that
/// it reads keeps the write-ahead log from beginning anew.
extension Sync {
    private var takers: Int { served.count(where: \.isOfCopy) }

    mutating func giverReceived(_ frame: CopyFrame, at index: Int, now: Instant, into outputs: inout [Output]) throws(MalformedInput) {
        switch (served[index].state, frame) {
        case (.idle, .ask(let ask)):
            // Whoever catches up may have versions without what has overwritten them.
            let isBehind = taker.phase != .idle || catchUp.isOverflown || own.contains { $0.isFarBehind && $0.isFetching }
            guard copies, !isBehind, now >= giver.notBefore else { return decline(.unable, at: index, into: &outputs) }
            // One place is left for sessions of the usual kind.
            guard takers < max(1, min(CopyLimits.takers, limits.servedSessions - 1)) else {
                return decline(.busy, at: index, into: &outputs)
            }
            served[index].state = .estimating(ask)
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

    private func nextTask() -> (CopyTask, CopyPurpose)? {
        if giver.hasStaleCopy { return (.dropMade, .dropMade) }
        var next: (id: SessionID, transfer: CopyTransfer)?
        for session in served {
            if case .estimating(let ask) = session.state { return (.estimate(ask.wants), .estimate(session.id)) }
            guard case .giving(let transfer) = session.state, !transfer.isOver, transfer.credit > 0, let bytes = giver.made?.bytes,
                giver.made?.isWhole == true || bytes > transfer.offset + UInt64(transfer.pieceBytes)
            else { continue }
            // Who waits most comes first.
            if transfer.credit > next?.transfer.credit ?? 0 { next = (session.id, transfer) }
        }
        guard let made = giver.made else { return nil }
        if let (id, transfer) = next, let bytes = made.bytes {
            return (.read(offset: transfer.offset, count: Int(min(UInt64(transfer.pieceBytes), bytes - transfer.offset))), .read(id))
        }
        return made.isWhole ? nil : (.make(isFirst: made.bytes == nil), .make)
    }

    mutating func giverAnswered(_ result: CopyResult, _ purpose: CopyPurpose, now: Instant, into outputs: inout [Output]) {
        giver.isStoreBusy = false
        switch (purpose, result) {
        case (.estimate(let id), _):
            guard let index = served.firstIndex(where: { $0.id == id }), case .estimating(let ask) = served[index].state else { break }
            served[index].heardAt = now
            if let reason = offer(ask, result, at: index, now: now, into: &outputs) { decline(reason, at: index, into: &outputs) }
        case (.make, .made(let bytes, let isWhole)) where bytes > giver.made?.bytes ?? 0:
            giver.made?.bytes = bytes
            giver.made?.isWhole = isWhole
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

    /// Offers the copy that is there, or a new one. Returns why not.
    private mutating func offer(
        _ ask: CopyFrame.Ask, _ result: CopyResult, at index: Int, now: Instant, into outputs: inout [Output]
    ) -> CopyFrame.Reason? {
        guard case .facts(let facts) = result else { return .unable }
        guard facts.shape == ask.shape else { return .otherShape }
        guard facts.isWorthCopy(least: configuration.copyBytes) else { return .notWorth }
        guard facts.databaseBytes <= ask.room / CopyLimits.takerRoom else { return .noRoom }
        var offset: UInt64 = 0
        if let made = giver.made, made.name == ask.copy, ask.offset < made.bytes ?? 0 {
            offset = ask.offset
        } else if let made = giver.made, now - made.begunAt < CopyLimits.freshness {
            guard made.shape == ask.shape else { return .busy }
        } else {
            // Somebody takes the old one, or may come back for the rest of it.
            let isGiving = served.contains { if case .giving = $0.state { true } else { false } }
            if let made = giver.made, isGiving || now - made.usedAt < CopyLimits.stall { return .busy }
            guard facts.databaseBytes <= facts.room / CopyLimits.giverRoom, now >= giver.notBefore else { return .unable }
            giver.made = CopyGiver.Made(name: random.next() | 1, shape: facts.shape, begunAt: now, usedAt: now)
            outputs.append(.copyNews(.making(databaseBytes: facts.databaseBytes)))
        }
        giver.made?.usedAt = now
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

    /// With every round: drops a copy that nobody wants any more.
    mutating func tendGiving(now: Instant, into outputs: inout [Output]) {
        guard let made = giver.made, !giver.isStoreBusy, now - made.usedAt >= CopyLimits.keeping else { return }
        dropMade(now: now, into: &outputs)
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
