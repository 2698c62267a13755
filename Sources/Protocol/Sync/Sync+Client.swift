/// The client side of a sync session: it receives the server's state and responses, and passes on the chunks.
extension Sync {
    mutating func clientReceived(
        _ frame: ByteReader, at index: Int, now: Instant, context: NodeContext, into outputs: inout [Output]
    ) throws(MalformedInput) {
        guard let content = try SyncFrame.read(from: frame) else {
            outputs.append(.measure(.skipped(.sync)))
            return
        }
        switch (own[index].state, content) {
        case (.finishing, _):
            return
        case (_, .standing(let standing)): caughtUp.told(standing, by: own[index].server.actor)
        case (.greeting, .equal), (.comparing, .equal):
            markCaughtUp(with: own[index].server.actor)
            hasNothingNew(own[index].server.actor, now: now)
            peerDigests.forget(own[index].server.actor)
            catchUp.open(own[index].id, with: own[index].server.actor, offer: PeerState(), needs: [], ledger: context.ledger, now: now)
            _ = catchUp.settle(own[index].id, after: 0)
            conclude(at: index, now: now, context: context, into: &outputs)
        case (.greeting, .refusal(let refusal)), (.learning, .refusal(let refusal)), (.requesting, .refusal(let refusal)),
            (.holding, .refusal(let refusal)), (.auditing, .refusal(let refusal)), (.comparing, .refusal(let refusal)),
            (.receivingSnapshot, .refusal(let refusal)):
            outputs.append(.measure(.syncRefused(by: own[index].server.actor)))
            caughtUp.refusedAt = now
            // Clamp the delay, so that an absurd value does not exclude the server forever.
            let rest = min(max(refusal.retryAfter, .milliseconds(1)), configuration.maximumInterval * 2)
            finish(at: index, restFor: rest, now: now, into: &outputs)
        case (.greeting, .sample(let sample, let actors)):
            answer(sample, actors: actors, failed: 0, at: index, ledger: context.ledger, into: &outputs)
        case (.comparing(let width, isLast: false), .sample(let sample, let actors)):
            answer(sample, actors: actors, failed: width, at: index, ledger: context.ledger, into: &outputs)
        case (.comparing(let width, _), .wider) where Self.canWiden(width):
            widen(from: width, at: index, ledger: context.ledger, into: &outputs)
        case (.greeting, .state(let part)), (.comparing, .state(let part)):
            try learn(part, known: PeerState(), bytes: frame.remaining, at: index, now: now, context: context, into: &outputs)
        case (.learning(let known, let bytes), .state(let part)):
            try learn(part, known: known, bytes: bytes + frame.remaining, at: index, now: now, context: context, into: &outputs)
        case (.requesting(let asked, _), .chunk(let chunk)):
            try admit(chunk, asked: asked, at: index, now: now)
            deliver(chunk, at: index, now: now, into: &outputs)
        case (.requesting(let asked, _), .part(let part)):
            try admit(part.chunk, asked: asked, at: index, now: now)
            let bytesLeft = part.size - part.offset - part.chunk.body.count
            own[index].response.unfinished = (part.chunk.id, bytesLeft)
            if let chunk = try partialValues.add(part, now: now) {
                deliver(chunk, at: index, now: now, into: &outputs)
            } else if bytesLeft == 0 {
                // The beginning was evicted while the rest was in flight.
                own[index].hasLostChunks = true
            }
        case (.requesting(let asked, _), .empties(let empties)):
            own[index].response.frames += 1
            own[index].progressAt = now
            // Accept only requested versions, so that a peer cannot declare all future versions empty.
            for range in empties {
                for range in asked.restricting(range) { catchUp.hold(range, from: own[index].id, now: now) }
            }
        case (.requesting(let asked, let needs), .end(let remaining, let updates)):
            try responseEnded(to: asked, needs: needs, remaining: remaining, at: index, now: now)
            for actor in updates?.state.actors ?? [] {
                own[index].updates[actor.actor] = actor
                own[index].offer.update(actor)
            }
            catchUp.responseEnded(on: own[index].id, isCut: !remaining.isEmpty, updates: updates?.state, context.ledger)
        case (.receivingSnapshot, .snapshot(let frame)):
            if case .piece = frame { own[index].progressAt = now }
            try clientReceived(snapshot: frame, on: own[index].id, now: now, into: &outputs)
        case (.auditing, .rows(let answer)): audit.peerAnswered(answer)
        case (.auditing, .end): auditAnswerEnded(at: index, now: now, context: context, into: &outputs)
        case (.greeting, .chunk), (.greeting, .empties), (.greeting, .end), (.learning, .equal), (.learning, .chunk), (.learning, .empties),
            (.learning, .end), (.requesting, .equal), (.requesting, .state), (.holding, .equal), (.holding, .state), (.holding, .chunk),
            (.holding, .empties), (.holding, .end), (.auditing, _), (_, .greeting), (_, .request), (_, .examine), (_, .rows),
            (.comparing, _),
            (_, .sample), (_, .sketch), (_, .wider), (_, .snapshot), (.receivingSnapshot, _), (_, .resumingRequest), (_, .keepAlive),
            (_, .part):
            throw MalformedInput("unexpected frame")
        }
    }

    /// Counts a chunk, or a part of one, and checks that it was requested.
    private mutating func admit(_ chunk: Chunk, asked: [ReadRequest.Want], at index: Int, now: Instant) throws(MalformedInput) {
        own[index].response.frames += 1
        own[index].response.bodyBytes += chunk.body.count
        own[index].bytes += chunk.body.count
        own[index].progressAt = now
        // One chunk may exceed the requested size, because a server always sends at least one.
        guard own[index].response.bodyBytes <= limits.syncRequestBytes + limits.messageBytes else {
            throw MalformedInput("more than the \(limits.syncRequestBytes) bytes that were asked for")
        }
        guard asked.contains(where: { $0.actor == chunk.id.actor && $0.versions.contains(chunk.id.version) }) else {
            throw MalformedInput("chunk \(chunk.id) was not asked for")
        }
    }

    private mutating func deliver(_ chunk: Chunk, at index: Int, now: Instant, into outputs: inout [Output]) {
        own[index].chunks += 1
        if !catchUp.isOverflown, chunk.ties != .reduced, chunk.displacesData {
            catchUp.hold(Chunk(id: chunk.id, timestamp: chunk.timestamp, body: chunk.body, ties: .shared), from: own[index].id, now: now)
        } else if chunk.ties == .none || catchUp.isOverflown || chunk.ties == .shared && ControlTable.isUrgent(chunk.body) {
            arrived.insert(chunk.id)
            // The chunk is merged alone, so its refusal must not affect the rest of its batch, as that of a reduced one would. After an
            // overflow it stays shared, because most rows of the transfer would otherwise wait for their inserts.
            let isShared = builtIns != nil && chunk.comesWithInserts && ControlTable.changed(by: chunk.body) == nil
            outputs.append(.arrived(Chunk(id: chunk.id, timestamp: chunk.timestamp, body: chunk.body, ties: isShared ? .shared : .none)))
        } else {
            catchUp.hold(chunk, from: own[index].id, now: now)
        }
    }

    private mutating func responseEnded(
        to asked: [ReadRequest.Want], needs: SyncNeeds, remaining: [ReadRequest.Want], at index: Int, now: Instant
    ) throws(MalformedInput) {
        // One want may be split: the rest of a chunk, the rest of its version, and the versions after it.
        guard remaining.count <= 2 * asked.count + 1 else {
            throw MalformedInput("the response lists more remaining ranges than were requested")
        }
        let response = own[index].response
        var (left, needs) = (asked.restricting(remaining), needs)
        guard left.isEmpty || response.frames > 0 else { throw MalformedInput("the response is empty but lists remaining ranges") }
        // Reserve about twice as many ranges as one response can bring.
        let ranges = left.isEmpty ? 8 * own[index].rangeLimit : 2 * max(asked.count - left.count + 1, 1)
        own[index].rangeLimit = min(ranges, limits.syncRequestRanges)
        if let (id, bytes) = response.unfinished, bytes > Self.hugeResponses * response.meter.limit, partialValues.allowsPostponing,
            case .sequences(id.actor, id.version, _)? = left.first
        {
            needs.postpone(left.removeFirst())
        }
        needs.putBack(left)
        own[index].state = .holding(needs)
        own[index].transferTime += response.meter.transferTime(at: now)
        rates.record(response.meter, from: own[index].server.actor, now: now)
        wakeWaitingSessions()
    }

    /// A value that needs more responses than this is fetched after the session's other versions.
    private static let hugeResponses = 4

    private mutating func learn(
        _ part: SyncFrame.StateFrame, known: PeerState, bytes: Int, at index: Int, now: Instant, context: NodeContext,
        into outputs: inout [Output]
    ) throws(MalformedInput) {
        guard bytes <= limits.messageBytes else { throw MalformedInput("a state of more than \(limits.messageBytes) bytes") }
        var state = known
        state.actors += part.state.actors
        guard part.isLast else {
            own[index].state = .learning(state, bytes: bytes)
            return
        }
        if !removals.isEmpty { state.ignorePieces(of: removals) }
        incomplete.asks(own[index].server.actor, now: now)
        let missing = context.ledger.needs(comparedTo: state)
        absent.compared(with: state, needs: missing, context.ledger)
        // A session that leaves something out must not count as proof that the node has caught up.
        let isPartial = missing.count > 1 && chaos.point(.needsForgotten)
        if isPartial { own[index].hasLostChunks = true }
        let needs = SyncNeeds(isPartial ? [missing[0]] : missing, blockVersions: configuration.rangeVersions)
        (own[index].offer, own[index].stateBytes) = (state, bytes)
        backlog.add(state, of: own[index].server.actor, versions: needs.versions)
        if !refusals.isEmpty { planAroundRefusals(at: index, now: now, context: context) }
        if needs.isEmpty {
            // The server has nothing new, so there is no need to sync with it until its digest changes.
            peerDigests.cover(part.fingerprint)
            peerDigests.forget(own[index].server.actor)
            own[index].isCostly = bytes > Self.cheapState
        }
        catchUp.open(own[index].id, with: own[index].server.actor, offer: state, needs: missing, ledger: context.ledger, now: now)
        if !needs.isEmpty {
            // In a busy cluster, many versions are always in flight. A node that has caught up before judges after the grace period.
            let limit = max(configuration.rangeVersions, caughtUp.isComplete ? Self.versionsInFlight : 0)
            judgeDistance(at: index, few: limit, ledger: context.ledger)
            let isFar = needs.versions > configuration.rangeVersions
            caughtUp.isBehind(own[index].server.actor, lacking: needs.versions, isFar: isFar, context.ledger, now: now)
        }
        if !needs.isEmpty, !own[index].isFarBehind {
            own[index].notBefore = now + graceTime
            outputs.append(.schedule(.request(own[index].id), at: own[index].notBefore))
        }
        own[index].state = .holding(needs)
    }

    /// More missing versions than this cannot be explained by broadcasts in flight.
    private static let versionsInFlight: UInt64 = 1_024

    /// A server that sends a larger state with nothing new is not asked again soon. A node with deferred versions has such a state, because
    /// it lists each of them.
    private static let cheapState = 8 * 1_024

    /// A peer's digest shows that it has no version which is missing here.
    mutating func hasNothingNew(_ peer: ActorID, now: Instant) {
        isNewcomer = false
        backlog.remove(peer)
        if !refusals.isEmpty { refusals.compared(with: PeerState(), of: peer, now: now) }
    }

    mutating func finish(at index: Int, restFor rest: Duration, now: Instant, into outputs: inout [Output]) {
        let session = own[index]
        own[index].state = .finishing
        outputs.append(.finish(session.id))
        end(session, restFor: rest, isComplete: rest == .zero, now: now, into: &outputs)
    }
}
