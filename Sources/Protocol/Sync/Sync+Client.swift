/// The client's side of a session.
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
            book.forget(own[index].server.actor)
            conclude(at: index, now: now, context: context, into: &outputs)
        case (.greeting, .refusal(let refusal)), (.learning, .refusal(let refusal)), (.requesting, .refusal(let refusal)),
            (.holding, .refusal(let refusal)), (.auditing, .refusal(let refusal)), (.comparing, .refusal(let refusal)):
            outputs.append(.measure(.syncRefused(by: own[index].server.actor)))
            levelPeers.refusedAt = now
            // A server that names a wild time is not left alone for ever.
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
            // One chunk may exceed what was asked for, because a server sends at least one.
            guard own[index].answeredBytes <= limits.syncRequestBytes + limits.messageBytes else {
                throw MalformedInput("more than the \(limits.syncRequestBytes) bytes that were asked for")
            }
            guard asked.contains(where: { $0.actor == chunk.id.actor && $0.versions.contains(chunk.id.version) }) else {
                throw MalformedInput("chunk \(chunk.id), which was not asked for")
            }
            if chunk.ties == .none || catchUp.isOverflown || chunk.ties == .shared && PauseSwitches.thrown(by: chunk.body) == .pause {
                // The chunk is merged alone, so the store must not hold it against the others of its batch.
                outputs.append(.arrived(Chunk(id: chunk.id, timestamp: chunk.timestamp, body: chunk.body)))
            } else {
                catchUp.hold(chunk, from: own[index].id, now: now)
            }
        case (.requesting(let asked, _), .empties(let empties)):
            own[index].answers += 1
            // Only what was asked for: a peer must not be able to declare the whole future empty.
            for range in empties {
                for range in asked.restricting(range) { catchUp.hold(range, from: own[index].id, now: now) }
            }
        case (.requesting(let asked, var needs), .end(let remaining, let news)):
            // A want is cut in two at most: what is left of one version, and the versions after it.
            guard remaining.count <= 2 * asked.count else { throw MalformedInput("more left over than was asked for") }
            let left = asked.restricting(remaining)
            guard left.isEmpty || own[index].answers > 0 else { throw MalformedInput("an end without an answer, and more to come") }
            needs.putBack(left)
            own[index].landed = asked.leavingOut(left)
            own[index].state = .holding(needs)
            for actor in news?.state.actors ?? [] {
                own[index].news[actor.actor] = actor
                own[index].offer.update(actor)
            }
            if catchUp.isFull {
                // More than can be kept back: what is here is merged, and so is what comes.
                release(now: now, context: context, into: &outputs)
                catchUp.overflow()
            }
        case (.copying, .copy(let frame)): try clientReceived(snapshot: frame, on: own[index].id, now: now, into: &outputs)
        case (.auditing, .rows(let answer)): audit.peerAnswered(answer)
        case (.auditing, .end): auditAnswerEnded(at: index, now: now, context: context, into: &outputs)
        case (.greeting, .chunk), (.greeting, .empties), (.greeting, .end), (.learning, .equal), (.learning, .chunk), (.learning, .empties),
            (.learning, .end), (.requesting, .equal), (.requesting, .state), (.holding, .equal), (.holding, .state), (.holding, .chunk),
            (.holding, .empties), (.holding, .end), (.auditing, _), (_, .greeting), (_, .request), (_, .examine), (_, .rows),
            (.comparing, _),
            (_, .sample), (_, .sketch), (_, .wider), (_, .copy), (.copying, _):
            throw MalformedInput("a frame that is out of place")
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
        lacking.asks(own[index].server.actor, now: now)
        var missing = context.ledger.needs(comparedTo: state)
        absent.compared(with: state, needs: missing, context.ledger)
        if missing.count > 1, chaos.point(.needsForgotten) { missing.removeSubrange(1...) }
        let needs = SyncNeeds(missing, blockVersions: configuration.rangeVersions)
        own[index].offer = state
        backlog.add(state, of: own[index].server.actor, versions: needs.versions)
        if !refusals.isEmpty { planAroundRefusals(at: index, now: now, context: context) }
        if needs.isEmpty {
            // Whatever it knows, we know: no need to look again until it knows more.
            book.cover(part.fingerprint)
            book.forget(own[index].server.actor)
            own[index].isCostly = bytes > Self.cheapState
        }
        own[index].isFarBehind = needs.versions > configuration.rangeVersions
        if !needs.isEmpty {
            levelPeers.isBehind(own[index].server.actor, lacking: needs.versions, isFar: own[index].isFarBehind, context.ledger, now: now)
        }
        if !needs.isEmpty, !own[index].isFarBehind {
            own[index].notBefore = now + configuration.graceTime
            outputs.append(.schedule(.request(own[index].id), at: own[index].notBefore))
        }
        own[index].state = .holding(needs)
    }

    /// A longer state that is told in vain is not asked for again at once. That of a node which keeps versions for a schema to come names
    /// each of them.
    private static let cheapState = 8 * 1_024

    /// A peer's digest shows that it has no version which is missing here.
    mutating func hasNothingNew(_ peer: ActorID, now: Instant) {
        isLevel(with: peer)
        backlog.remove(peer)
        if !refusals.isEmpty { refusals.compared(with: PeerState(), of: peer, now: now) }
    }

    /// Something has come that the store has not been given, or not noted as given.
    @inline(__always) var keepsBack: Bool { !catchUp.isEmpty || !released.isEmpty }

    /// True when a session could ask on, or finish, if the queue before the store has room.
    ///
    /// Asked after each event: a call would copy `Sync`.
    @inline(__always) var isHolding: Bool {
        keepsBack
            || own.contains { session in
                if case .holding = session.state { true } else { false }
            }
    }

    /// Asks on in every session that waits for it, unless the store has too much to do already.
    mutating func askOn(now: Instant, context: NodeContext, into outputs: inout [Output]) {
        let intake = context.intake
        for index in own.indices where !own[index].landed.isEmpty {
            // All of it has been offered to the queue by now, so once the queue has moved on this far it is applied or lost.
            landing.append(Landing(wants: own[index].landed, taken: intake.taken))
            own[index].landed = []
        }
        if !released.isEmpty {
            landing.append(Landing(wants: [], released: released, taken: intake.taken))
            released = [:]
        }
        landing.removeAll { $0.taken <= intake.answeredFor }
        guard intake.count <= configuration.resumeBelowChunks else { return }
        for index in own.indices {
            guard case .holding(var needs) = own[index].state, own[index].notBefore <= now else { continue }
            if usesSnapshots, switchToSnapshot(at: index, needs: needs, now: now, context: context, into: &outputs) { continue }
            let isOverdue = now - own[index].openedAt >= configuration.sessionLimit
            let limit = chaos.point(.requestSmall) ? 1 : limits.syncRequestRanges
            var refused = avoided(by: own[index], now: now)
            if own[index].isAskedAgain { refused.append(lacking.resting(at: now)) }
            let wants = isOverdue ? [] : needs.take(limit: limit, ledger: context.ledger, reserved: reserved(refused))
            guard !wants.isEmpty else {
                // That it had something, which is not wanted now, makes the pause to the next session longer too.
                if refused.contains(where: { !$0.isEmpty }) { own[index].hasAsked = true }
                if !isOverdue, askForNews(at: index, now: now, ledger: context.ledger, into: &outputs) { continue }
                if !isOverdue, needs.isEmpty { isLevel(with: own[index].server.actor) }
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

    /// What must not be asked: it is on its way from some server, or waits for the store, or for others, or was refused.
    private func reserved(_ refused: [[ActorID: IntervalSet]]) -> SyncNeeds.Reserved {
        var held = catchUp.versions
        for versions in landing.map(\.released) + refused where !versions.isEmpty {
            held.merge(versions) { left, right in
                var both = left
                both.insert(right)
                return both
            }
        }
        return SyncNeeds.Reserved(wants: own.flatMap(\.asked) + landing.flatMap(\.wants), held: held)
    }

    // MARK: What is whole only together

    /// A session has brought all that its server had at first. What the server has learnt since may have overwritten what it left out: that
    /// is waited for, and then asked for, a few times at most. False when there is no such thing.
    private mutating func askForNews(at index: Int, now: Instant, ledger: VersionLedger, into outputs: inout [Output]) -> Bool {
        guard !own[index].news.isEmpty, own[index].newsRounds < Self.newsRounds, !catchUp.isEmpty else { return false }
        var state = PeerState()
        for (_, actor) in own[index].news { state.actors.append(actor) }
        own[index].news = SortedDictionary()
        own[index].newsRounds += 1
        var needs = SyncNeeds(ledger.needs(comparedTo: state), blockVersions: configuration.rangeVersions)
        let reserved = reserved(avoided(by: own[index], now: now) + [lacking.resting(at: now)])
        let wants = needs.take(limit: limits.syncRequestRanges, ledger: ledger, reserved: reserved)
        guard !wants.isEmpty else { return false }
        needs.putBack(wants)
        // Nearly all of it is on its way already.
        own[index].notBefore = now + configuration.graceTime
        outputs.append(.schedule(.request(own[index].id), at: own[index].notBefore))
        own[index].state = .holding(needs)
        return true
    }

    private static let newsRounds = 8

    /// Lets go of what is kept back once nothing more is on its way.
    private mutating func releaseIfWhole(now: Instant, context: NodeContext, into outputs: inout [Output]) {
        if !own.contains(where: \.isFetching) { catchUp.reset() }
        guard !catchUp.isEmpty else { return }
        let held = now - catchUp.since
        let isExpected = own.contains(where: \.isFetching) || !landing.isEmpty
        // Whoever has just come waits for the first session, too.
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

    /// Keeps back what broadcast has brought while this node is far behind: it would show rows of which the rest is still to come. False
    /// when the chunk is not for us to keep.
    mutating func keep(_ chunk: Chunk, ledger: VersionLedger, now: Instant) -> Bool {
        guard !catchUp.isOverflown else { return false }
        let isBehind = own.contains { $0.isFarBehind && $0.isFetching } || (isNewcomer && lacksHistory(of: chunk.id, ledger))
        guard isBehind || !catchUp.isEmpty else { return false }
        let thrown = PauseSwitches.thrown(by: chunk.body)
        if thrown == .pause { snapshotReceiver.tableWasPaused() }
        // A pause has to hold for what is being caught up with. A resumption stays with whatever is kept back: the mend may be among it.
        guard thrown == .resumption || isBehind && thrown == nil, !catchUp.isFull else { return false }
        catchUp.hold(chunk, from: nil, now: now)
        return true
    }

    /// Others have had many versions of its actor before it.
    private func lacksHistory(of id: ChunkID, _ ledger: VersionLedger) -> Bool {
        id.version > configuration.rangeVersions + (ledger[id.actor]?.contiguous ?? 0)
    }

    /// The store could not write: what is on its way would only meet the same fate.
    mutating func storeFailed(now: Instant, into outputs: inout [Output]) {
        for session in own where session.isActive { reset(session.id, now: now, into: &outputs) }
        // Whatever it was found to have together with others may have been lost just now.
        levelPeers.forget()
    }

    mutating func finish(at index: Int, restFor rest: Duration, now: Instant, into outputs: inout [Output]) {
        let session = own[index]
        own[index].state = .finishing
        outputs.append(.finish(session.id))
        end(session, restFor: rest, now: now, into: &outputs)
    }
}
