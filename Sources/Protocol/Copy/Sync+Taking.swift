/// Where a node stands with taking a copy.
struct CopyTaker: Sendable {
    enum Phase: Hashable, Sendable {
        case idle
        /// The store is asked whether it could install one.
        case assessing(SessionID)
        /// The server is asked for one; so many bytes of it would fit.
        case asking(SessionID, limit: UInt64)
        case receiving(SessionID, limit: UInt64)
        case installing(giver: MemberRecord, bytes: UInt64)
    }

    /// What has come of a copy. It outlives its session, so that the next one with the giver resumes.
    struct Part: Sendable {
        let giver: MemberRecord
        let copy: UInt64
        /// What was lacking when it began; `CopyLimits.wants` at most.
        let wants: [ReadRequest.Want]
        var bytes: UInt64 = 0
        var progressedAt: Instant

        func isOvertaken(by ledger: VersionLedger) -> Bool {
            wants.allSatisfy { ledger[$0.actor]?.incomplete(in: $0.versions).isEmpty == true }
        }
    }

    var phase = Phase.idle
    var part: Part?
    /// A nearer member than the one whose session has shown how much is missing.
    var detour: (giver: ActorID, until: Instant)?
    /// Members that were tried since the last pause; twice `CopyLimits.detours` at most.
    var tried: [ActorID] = []
    /// One of them was busy.
    var metBusyGiver = false
    /// A table was paused since the copy began: if that is refused, the next one need not be.
    var metPause = false
    var notBefore = Instant.zero
    /// Counts the copies that were begun: answers of the store about earlier ones are stale.
    var attempt: UInt64 = 0

    /// With whom the next session should be.
    var sought: ActorID? { part?.giver.actor ?? detour?.giver }

    /// Versions would only be fetched to be replaced.
    var excludesVersions: Bool {
        switch phase {
        case .idle, .assessing, .asking: false
        case .receiving, .installing: true
        }
    }

    var session: SessionID? {
        switch phase {
        case .assessing(let id), .asking(let id, _), .receiving(let id, _): id
        case .idle, .installing: nil
        }
    }
}

/// What a `CopyTask` was given out for.
enum CopyPurpose: Hashable, Sendable {
    case assess(SessionID)
    case write(SessionID, attempt: UInt64)
    case install
    case dropTaken
    case estimate(SessionID)
    case make
    case read(SessionID)
    case dropMade
}

/// The taker's side of a copy (`docs/internals/snapshot-transfer.md`).
///
/// Nobody knows the bytes of versions beforehand. So a session begins with versions as always, and only one that has brought
/// `SyncConfiguration.copyBytes` and is not through thinks of a copy: small databases never meet any of this.
extension Sync {
    private var pieceBytes: Int {
        min(max(configuration.copyBytes / 4, CopyLimits.pieceBytes.lowerBound), CopyLimits.pieceBytes.upperBound)
    }

    /// What a request may bring: not everything at once where a copy is to be thought of before.
    var requestBytes: Int { copies ? min(limits.syncRequestBytes, configuration.copyBytes) : limits.syncRequestBytes }

    /// How long a round leaves things to broadcast. That brings nothing of what was there before a new node: its first one begins at once.
    var settleTime: Duration { copies && isNewcomer && nextNumber == 0 ? .zero : configuration.settleTime }

    /// A session could ask for more versions. True when it does something else.
    mutating func turnToCopy(at index: Int, needs: SyncNeeds, now: Instant, context: NodeContext, into outputs: inout [Output]) -> Bool {
        if taker.excludesVersions {
            finish(at: index, restFor: .zero, now: now, into: &outputs)
            return true
        }
        guard taker.phase == .idle, !needs.isEmpty else { return false }
        let server = own[index].server.actor
        if let sought = taker.sought {
            guard sought == server, context.features(of: server).contains(.copies) else { return false }
        } else {
            guard own[index].bytes >= configuration.copyBytes, now >= taker.notBefore else { return false }
            guard let giver = chooseGiver(beside: server, context) else {
                // Right after a start it may not be known yet what members can do.
                if !taker.tried.isEmpty { pauseCopies(for: taker.metBusyGiver ? CopyLimits.busyPause : CopyLimits.pause, now: now) }
                return false
            }
            guard giver == server else {
                taker.tried.append(giver)
                taker.detour = (giver, now + configuration.sessionTimeout)
                visit(giver, now: now, into: &outputs)
                return false
            }
        }
        taker.detour = nil
        taker.phase = .assessing(own[index].id)
        own[index].state = .copying(needs)
        outputs.append(.copy(.assess, .assess(own[index].id)))
        return true
    }

    /// The server, which is known to have much, unless others are nearer: then any of the nearest, so that many takers spread.
    private mutating func chooseGiver(beside server: ActorID, _ context: NodeContext) -> ActorID? {
        let members = context.members
        func distance(_ place: MemberTable.Place) -> Int? {
            let (traits, entry) = (context.traits(at: place), members[place])
            guard place != MemberTable.own, entry.state == .alive, traits.features.contains(.copies),
                !taker.tried.contains(entry.record.actor)
            else { return nil }
            return region != 0 && traits.region == region ? 0 : 1 + Int(entry.roundTripClass)
        }
        let present = members.place(of: server).flatMap(distance)
        guard taker.tried.count < CopyLimits.detours else { return present == nil ? nil : server }
        var (least, nearest): (Int, [ActorID]) = (.max, [])
        for position in members.indices {
            let place = members.place(at: position)
            guard let far = distance(place), far <= least else { continue }
            if far < least { (least, nearest) = (far, []) }
            nearest.append(members[place].record.actor)
        }
        // A server whose round trip was not measured yet may well be the nearest.
        let isUnmeasured = present == 1 + Int(RoundTripClass.unknown)
        return present == least || (isUnmeasured && least > 0) ? server : random.element(of: nearest)
    }

    private mutating func pauseCopies(for pause: Duration, now: Instant) {
        taker.notBefore = now + pause
        (taker.tried, taker.metBusyGiver) = ([], false)
    }

    // MARK: What the giver says

    mutating func takerReceived(_ frame: CopyFrame, at index: Int, now: Instant, into outputs: inout [Output]) throws(MalformedInput) {
        let (id, server) = (own[index].id, own[index].server)
        switch (taker.phase, frame) {
        // The giver may not have noticed yet that the sessions which broke are over.
        case (.asking(id, _), .decline(.busy)) where taker.part != nil:
            finish(at: index, restFor: configuration.retryAfter, now: now, into: &outputs)
        case (.asking(id, _), .decline(let reason)):
            let text = "\(server.address) \(reason?.text ?? "gives none")"
            goOnWithVersions(at: index, text, into: &outputs)
            switch reason {
            case .notWorth, .noRoom: pauseCopies(for: CopyLimits.pause, now: now)
            case _ where taker.tried.count >= 2 * CopyLimits.detours: pauseCopies(for: CopyLimits.pause, now: now)
            case .busy, .unable, .otherShape, nil:
                if !taker.tried.contains(server.actor) { taker.tried.append(server.actor) }
                if reason == .busy { taker.metBusyGiver = true }
                taker.notBefore = now + configuration.retryAfter
            }
        case (.asking(id, let limit), .offer(let copy, let offset, let databaseBytes)):
            if offset == 0 {
                guard case .copying(let needs) = own[index].state else { preconditionFailure("the session of a copy is copying") }
                taker.attempt += 1
                taker.metPause = false
                taker.part = CopyTaker.Part(giver: server, copy: copy, wants: needs.all(limit: CopyLimits.wants), progressedAt: now)
            }
            guard let part = taker.part, part.copy == copy, part.bytes == offset else {
                throw MalformedInput("the rest of a copy of which the beginning is not here")
            }
            taker.phase = .receiving(id, limit: limit)
            // What was left out of them will not come by this session any more.
            catchUp.forsake(id)
            outputs.append(.copyNews(.begun(giver: server.address, offset: offset, databaseBytes: databaseBytes)))
        case (.receiving(id, let limit), .piece(let bytes, let isLast)):
            guard var part = taker.part else { preconditionFailure("a copy that is received has a part") }
            guard isLast ? (1...pieceBytes).contains(bytes.count) : bytes.count == pieceBytes else {
                throw MalformedInput("a piece of \(bytes.count) bytes in place of \(pieceBytes)")
            }
            guard own[index].unwrittenPieces < CopyLimits.window else { throw MalformedInput("more pieces than were asked for") }
            guard part.bytes + UInt64(bytes.count) <= limit else {
                return abandonCopy("there is too little room for it", pause: CopyLimits.longPause, now: now, into: &outputs)
            }
            own[index].unwrittenPieces += 1
            outputs.append(.copy(.write(offset: part.bytes, bytes), .write(id, attempt: taker.attempt)))
            part.bytes += UInt64(bytes.count)
            part.progressedAt = now
            taker.part = part
            guard isLast else { return }
            (taker.phase, taker.part) = (.installing(giver: server, bytes: part.bytes), nil)
            outputs.append(.copy(.install, .install))
            finish(at: index, restFor: .zero, now: now, into: &outputs)
        default: throw MalformedInput("a frame that is out of place")
        }
    }

    /// No copy comes by this session.
    private mutating func goOnWithVersions(at index: Int, _ reason: String, into outputs: inout [Output]) {
        guard case .copying(let needs) = own[index].state else { preconditionFailure("the session of a copy is copying") }
        own[index].state = .holding(needs)
        taker.phase = .idle
        if taker.part == nil { outputs.append(.copyNews(.declined(reason: reason))) } else { dropPart(reason, into: &outputs) }
    }

    private mutating func dropPart(_ reason: String, into outputs: inout [Output]) {
        taker.part = nil
        outputs.append(.copy(.dropTaken, .dropTaken))
        outputs.append(.copyNews(.abandoned(reason: reason)))
    }

    private mutating func abandonCopy(_ reason: String, pause: Duration, now: Instant, into outputs: inout [Output]) {
        let session = taker.session
        taker.phase = .idle
        dropPart(reason, into: &outputs)
        pauseCopies(for: pause, now: now)
        if let session { reset(session, now: now, into: &outputs) }
    }

    private static let overtaken = "versions have brought everything meanwhile"

    /// An own session is over.
    ///
    /// - Parameter isThrough: it did not break, and was not refused.
    mutating func takerLost(_ session: ClientSession, isThrough: Bool, now: Instant, into outputs: inout [Output]) {
        if taker.session == session.id {
            taker.phase = .idle
            // What has come is kept for the next session with the giver.
            if taker.part == nil { pauseCopies(for: CopyLimits.pause, now: now) }
        } else if taker.phase == .idle, taker.sought == session.server.actor {
            taker.detour = nil
            if isThrough, taker.part != nil { dropPart(Self.overtaken, into: &outputs) }
        }
    }

    /// With every round: gives up what does not get on, or is not needed any more.
    mutating func tendTaking(now: Instant, ledger: VersionLedger, into outputs: inout [Output]) {
        if let detour = taker.detour, now >= detour.until { taker.detour = nil }
        if taker.phase == .idle, taker.part?.isOvertaken(by: ledger) == true { dropPart(Self.overtaken, into: &outputs) }
        guard let part = taker.part, now - part.progressedAt >= CopyLimits.stall else { return }
        let reason = "nothing has come from \(part.giver.address) for \(CopyLimits.stall.components.seconds) s"
        abandonCopy(reason, pause: CopyLimits.pause, now: now, into: &outputs)
    }

    // MARK: What the store says

    mutating func copyAnswered(_ result: CopyResult, _ purpose: CopyPurpose, now: Instant, into outputs: inout [Output]) {
        switch purpose {
        case .assess(let id):
            guard taker.phase == .assessing(id), let index = own.firstIndex(where: { $0.id == id }) else { return }
            assessed(result, at: index, now: now, into: &outputs)
        case .write(let id, let attempt):
            guard attempt == taker.attempt, taker.part != nil else { return }
            guard result == .done else { return abandonCopy(result.failure, pause: CopyLimits.longPause, now: now, into: &outputs) }
            guard case .receiving(id, _) = taker.phase, let index = own.firstIndex(where: { $0.id == id }) else { return }
            own[index].unwrittenPieces -= 1
            // The giver waited for us.
            own[index].heardAt = now
            write(.more, to: id, into: &outputs)
        case .install:
            guard case .installing(let giver, let bytes) = taker.phase else { preconditionFailure("one copy is installed at a time") }
            taker.phase = .idle
            if case .installed = result {
                pauseCopies(for: CopyLimits.pause, now: now)
                outputs.append(.copyNews(.installed(giver: giver.address, bytes: bytes)))
            } else {
                pauseCopies(for: taker.metPause ? CopyLimits.pause : CopyLimits.longPause, now: now)
                outputs.append(.copyNews(.abandoned(reason: result.failure)))
            }
            // For the tail, or for everything.
            visit(giver.actor, now: now, into: &outputs)
        case .dropTaken: break
        case .estimate, .make, .read, .dropMade: giverAnswered(result, purpose, now: now, into: &outputs)
        }
    }

    private mutating func assessed(_ result: CopyResult, at index: Int, now: Instant, into outputs: inout [Output]) {
        own[index].heardAt = now
        guard case .facts(let facts) = result, case .copying(let needs) = own[index].state else {
            goOnWithVersions(at: index, result.failure, into: &outputs)
            return pauseCopies(for: CopyLimits.pause, now: now)
        }
        let (copy, offset) = taker.part.map { ($0.copy, $0.bytes) } ?? (0, 0)
        // What has come takes room already.
        let room = min(facts.room, .max - offset) + offset
        let ask = CopyFrame.Ask(
            shape: facts.shape, room: room, pieceBytes: pieceBytes, copy: copy, offset: offset, wants: needs.all(limit: CopyLimits.wants))
        taker.phase = .asking(own[index].id, limit: room / CopyLimits.takerRoom)
        write(.ask(ask), to: own[index].id, into: &outputs)
    }

    func write(_ frame: CopyFrame, to id: SessionID, into outputs: inout [Output]) {
        var writer = ByteWriter()
        SyncFrame.copy(frame).write(to: &writer)
        write(writer, to: id, into: &outputs)
    }
}

extension CopyResult {
    /// Why it is not what was expected.
    var failure: String { if case .refused(let reason) = self { reason } else { "the store has answered something else" } }
}
