/// The client side of a sync session: it receives the server's state, requests the missing versions, and passes on the chunks.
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
        case (.greeting, .equal), (.comparing, .equal):
            hasNothingNew(own[index].server.actor, now: now)
            peerDigests.forget(own[index].server.actor)
            conclude(at: index, now: now, context: context, into: &outputs)
        case (.greeting, .refusal(let refusal)), (.learning, .refusal(let refusal)), (.requesting, .refusal(let refusal)),
            (.holding, .refusal(let refusal)), (.auditing, .refusal(let refusal)), (.comparing, .refusal(let refusal)):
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
            let size = chunk.body.count
            own[index].answers += 1
            own[index].chunks += 1
            own[index].bytes += size
            own[index].answeredBytes += size
            // One chunk may exceed the requested size, because a server always sends at least one.
            guard own[index].answeredBytes <= limits.syncRequestBytes + limits.messageBytes else {
                throw MalformedInput("more than the \(limits.syncRequestBytes) bytes that were asked for")
            }
            guard asked.contains(where: { $0.actor == chunk.id.actor && $0.versions.contains(chunk.id.version) }) else {
                throw MalformedInput("chunk \(chunk.id) was not asked for")
            }
            if chunk.ties == .none || catchUp.isOverflown || chunk.ties == .shared && PauseSwitches.thrown(by: chunk.body) == .pause {
                // Drop the chunk's ties: it is merged alone, so its refusal must not affect the rest of its batch.
                outputs.append(.arrived(Chunk(id: chunk.id, timestamp: chunk.timestamp, body: chunk.body)))
            } else {
                catchUp.hold(chunk, from: own[index].id, now: now)
            }
        case (.requesting(let asked, _), .empties(let empties)):
            own[index].answers += 1
            // Accept only requested versions, so that a peer cannot declare all future versions empty.
            for range in empties {
                for range in asked.restricting(range) { catchUp.hold(range, from: own[index].id, now: now) }
            }
        case (.requesting(let asked, var needs), .end(let remaining, let updates)):
            // A want is split into at most two: the rest of one version, and the versions after it.
            guard remaining.count <= 2 * asked.count else {
                throw MalformedInput("the response lists more remaining ranges than were requested")
            }
            let left = asked.restricting(remaining)
            guard left.isEmpty || own[index].answers > 0 else { throw MalformedInput("the response is empty but lists remaining ranges") }
            needs.putBack(left)
            own[index].landed = asked.leavingOut(left)
            own[index].state = .holding(needs)
            for actor in updates?.state.actors ?? [] {
                own[index].updates[actor.actor] = actor
                own[index].offer.update(actor)
            }
            if catchUp.isFull {
                // Too much to hold back: merge what is held, and merge further chunks as they arrive.
                release(now: now, context: context, into: &outputs)
                catchUp.overflow()
            }
        case (.receivingSnapshot, .snapshot(let frame)): try clientReceived(snapshot: frame, on: own[index].id, now: now, into: &outputs)
        case (.auditing, .rows(let answer)): audit.peerAnswered(answer)
        case (.auditing, .end): auditAnswerEnded(at: index, now: now, context: context, into: &outputs)
        case (.greeting, .chunk), (.greeting, .empties), (.greeting, .end), (.learning, .equal), (.learning, .chunk), (.learning, .empties),
            (.learning, .end), (.requesting, .equal), (.requesting, .state), (.holding, .equal), (.holding, .state), (.holding, .chunk),
            (.holding, .empties), (.holding, .end), (.auditing, _), (_, .greeting), (_, .request), (_, .examine), (_, .rows),
            (.comparing, _),
            (_, .sample), (_, .sketch), (_, .wider), (_, .snapshot), (.receivingSnapshot, _):
            throw MalformedInput("unexpected frame")
        }
    }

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
        incomplete.asks(own[index].server.actor, now: now)
        var missing = context.ledger.needs(comparedTo: state)
        absent.compared(with: state, needs: missing, context.ledger)
        if missing.count > 1, chaos.point(.needsForgotten) { missing.removeSubrange(1...) }
        let needs = SyncNeeds(missing, blockVersions: configuration.rangeVersions)
        own[index].offer = state
        backlog.add(state, of: own[index].server.actor, versions: needs.versions)
        if !refusals.isEmpty { planAroundRefusals(at: index, now: now, context: context) }
        if needs.isEmpty {
            // The server has nothing new, so there is no need to sync with it until its digest changes.
            peerDigests.cover(part.fingerprint)
            peerDigests.forget(own[index].server.actor)
            own[index].isCostly = bytes > Self.cheapState
        }
        own[index].isFarBehind = needs.versions > configuration.rangeVersions
        if !needs.isEmpty {
            caughtUp.isBehind(own[index].server.actor, lacking: needs.versions, isFar: own[index].isFarBehind, context.ledger, now: now)
        }
        if !needs.isEmpty, !own[index].isFarBehind {
            own[index].notBefore = now + configuration.graceTime
            outputs.append(.schedule(.request(own[index].id), at: own[index].notBefore))
        }
        own[index].state = .holding(needs)
    }

    /// A server that sends a larger state with nothing new is not asked again soon. A node with deferred versions has such a state, because
    /// it lists each of them.
    private static let cheapState = 8 * 1_024

    /// A peer's digest shows that it has no version which is missing here.
    mutating func hasNothingNew(_ peer: ActorID, now: Instant) {
        markCaughtUp(with: peer)
        backlog.remove(peer)
        if !refusals.isEmpty { refusals.compared(with: PeerState(), of: peer, now: now) }
    }

    /// True if chunks have arrived that are not in the apply queue yet, or not yet recorded as being there.
    @inline(__always) var keepsBack: Bool { !catchUp.isEmpty || !released.isEmpty }

    /// True if a session could send its next request, or finish, once the apply queue has space.
    ///
    /// It is inlined because it is evaluated after every event, and a call would copy `Sync`.
    @inline(__always) var isHolding: Bool {
        keepsBack
            || own.contains { session in
                if case .holding = session.state { true } else { false }
            }
    }

    /// Sends the next request in every waiting session, unless the apply queue is too long.
    mutating func sendRequests(now: Instant, context: NodeContext, into outputs: inout [Output]) {
        let applyQueue = context.applyQueue
        for index in own.indices where !own[index].landed.isEmpty {
            // All these chunks have been offered to the queue by now, so they are applied or lost once the queue has advanced this far.
            landing.append(Landing(wants: own[index].landed, taken: applyQueue.taken))
            own[index].landed = []
        }
        if !released.isEmpty {
            landing.append(Landing(wants: [], released: released, taken: applyQueue.taken))
            released = [:]
        }
        landing.removeAll { $0.taken <= applyQueue.answeredFor }
        guard applyQueue.count <= configuration.resumeBelowChunks else { return }
        for index in own.indices {
            guard case .holding(var needs) = own[index].state, own[index].notBefore <= now else { continue }
            if usesSnapshots, switchToSnapshot(at: index, needs: needs, now: now, context: context, into: &outputs) { continue }
            let isOverdue = now - own[index].openedAt >= configuration.sessionLimit
            let limit = chaos.point(.requestSmall) ? 1 : limits.syncRequestRanges
            var refused = avoided(by: own[index], now: now)
            if own[index].isAskedAgain { refused.append(incomplete.resting(at: now)) }
            let wants = isOverdue ? [] : needs.take(limit: limit, ledger: context.ledger, reserved: reserved(refused))
            guard !wants.isEmpty else {
                // A server whose versions must not be requested now also counts towards the backoff between sessions.
                if refused.contains(where: { !$0.isEmpty }) { own[index].hasAsked = true }
                if !isOverdue, requestUpdates(at: index, now: now, ledger: context.ledger, into: &outputs) { continue }
                if !isOverdue, needs.isEmpty, pulled.isEmpty { markCaughtUp(with: own[index].server.actor) }
                if isOverdue {
                    finish(at: index, restFor: .zero, now: now, into: &outputs)
                } else {
                    catchUp.settle(own[index].id, offer: own[index].offer)
                    conclude(at: index, now: now, context: context, into: &outputs)
                }
                continue
            }
            own[index].hasAsked = true
            own[index].answers = 0
            own[index].answeredBytes = 0
            own[index].state = .requesting(wants, needs)
            var writer = ByteWriter()
            SyncFrame.request(ReadRequest(wants: wants, byteLimit: requestBytes)).write(to: &writer)
            write(writer, to: own[index].id, into: &outputs)
        }
        releaseIfWhole(now: now, context: context, into: &outputs)
    }

    /// The versions that must not be requested: those in flight from any server, in the apply queue, held back, or refused.
    private func reserved(_ refused: [[ActorID: IntervalSet]]) -> SyncNeeds.Reserved {
        var held = catchUp.versions
        for versions in landing.map(\.released) + refused where !versions.isEmpty {
            held.merge(versions) { left, right in
                var both = left
                both.insert(right)
                return both
            }
        }
        let pulling = pulled.keys.sorted().flatMap { actor in (pulled[actor]?.ranges ?? []).map { ReadRequest.Want.versions(actor, $0) } }
        return SyncNeeds.Reserved(wants: own.flatMap(\.asked) + landing.flatMap(\.wants) + pulling, held: held)
    }

    // MARK: Versions written during the session

    /// Called when a session has fetched everything in the server's initial state. Versions that the server has gained since may have
    /// overwritten cells that it omitted, so the session waits briefly and then requests them, a limited number of times. Returns false if
    /// there are none.
    private mutating func requestUpdates(at index: Int, now: Instant, ledger: VersionLedger, into outputs: inout [Output]) -> Bool {
        guard !own[index].updates.isEmpty, own[index].updateRounds < Self.updateRounds, !catchUp.isEmpty else { return false }
        var state = PeerState()
        for (_, actor) in own[index].updates { state.actors.append(actor) }
        own[index].updates = SortedDictionary()
        own[index].updateRounds += 1
        var needs = SyncNeeds(ledger.needs(comparedTo: state), blockVersions: configuration.rangeVersions)
        let reserved = reserved(avoided(by: own[index], now: now) + [incomplete.resting(at: now)])
        let wants = needs.take(limit: limits.syncRequestRanges, ledger: ledger, reserved: reserved)
        guard !wants.isEmpty else { return false }
        needs.putBack(wants)
        // Broadcast is probably about to deliver most of them.
        own[index].notBefore = now + configuration.graceTime
        outputs.append(.schedule(.request(own[index].id), at: own[index].notBefore))
        own[index].state = .holding(needs)
        return true
    }

    private static let updateRounds = 8

    /// Releases the held chunks once no more are expected.
    private mutating func releaseIfWhole(now: Instant, context: NodeContext, into outputs: inout [Output]) {
        if !own.contains(where: \.isFetching) { catchUp.reset() }
        guard !catchUp.isEmpty else { return }
        let held = now - catchUp.since
        let isExpected = own.contains(where: \.isFetching) || !landing.isEmpty
        // A new node also waits for its first session.
        if isExpected ? held < configuration.sessionLimit : isNewcomer && held < configuration.retryAfter { return }
        release(now: now, context: context, into: &outputs)
    }

    private mutating func release(now: Instant, context: NodeContext, into outputs: inout [Output]) {
        for (actor, versions) in catchUp.versions { released[actor, default: IntervalSet()].insert(versions) }
        guard refusals.isEmpty else {
            let offers = catchUp.offers + own.filter { catchUp.holdsAnything(from: $0.id) }.map(\.offer)
            return releaseAroundRefusals(catchUp.take(), offers: offers, now: now, context: context, into: &outputs)
        }
        let whole = catchUp.take()
        outputs.append(.arrivedTogether(whole.chunks, whole.empties))
    }

    /// Holds back a chunk from broadcast while this node is far behind, because it would expose rows whose other cells are still missing.
    /// Returns false if the chunk is not held.
    mutating func keep(_ chunk: Chunk, ledger: VersionLedger, now: Instant) -> Bool {
        guard !catchUp.isOverflown else { return false }
        let isBehind = own.contains { $0.isFarBehind && $0.isFetching } || (isNewcomer && lacksHistory(of: chunk.id, ledger))
        guard isBehind || !catchUp.isEmpty else { return false }
        let thrown = PauseSwitches.thrown(by: chunk.body)
        if thrown == .pause { snapshotReceiver.tableWasPaused() }
        // A pause must apply to the versions being caught up on, so it is never held. A resume stays with the held chunks, because they may
        // include the fix that preceded it.
        guard thrown == .resumption || isBehind && thrown == nil, !catchUp.isFull else { return false }
        catchUp.hold(chunk, from: nil, now: now)
        return true
    }

    /// True if many earlier versions of the chunk's actor are missing.
    private func lacksHistory(of id: ChunkID, _ ledger: VersionLedger) -> Bool {
        id.version > configuration.rangeVersions + (ledger[id.actor]?.contiguous ?? 0)
    }

    /// Resets the client sessions after a store failure, because the chunks in flight would fail too.
    mutating func storeFailed(now: Instant, into outputs: inout [Output]) {
        for session in own where session.isActive { reset(session.id, now: now, into: &outputs) }
        // The failed batch may have held versions that were counted as received.
        caughtUp.forget()
    }

    mutating func finish(at index: Int, restFor rest: Duration, now: Instant, into outputs: inout [Output]) {
        let session = own[index]
        own[index].state = .finishing
        outputs.append(.finish(session.id))
        end(session, restFor: rest, now: now, into: &outputs)
    }
}
