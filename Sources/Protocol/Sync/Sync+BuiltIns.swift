/// Fetches the versions of built-in tables in sessions of their own while the ordinary sessions are delayed. Those need not know: they
/// skip what has reached the ledger.
extension Sync {
    mutating func planBuiltInReview(timer: SessionID, now: Instant, into outputs: inout [Output]) {
        guard builtIns != nil else { return }
        builtIns?.review = (timer, now + BuiltInCatchUp.interval)
        outputs.append(.schedule(.request(timer), at: now + BuiltInCatchUp.interval))
    }

    /// Opens a session if sync is delayed, or aborts one that has stalled.
    mutating func reviewBuiltIns(timer: SessionID, now: Instant, context: NodeContext, into outputs: inout [Output]) {
        guard let review = builtIns?.review, review.timer == timer, review.at <= now else { return }
        if let session = builtIns?.session {
            let timeout = session.hasResponded ? configuration.sessionTimeout : configuration.sessionTimeout / 2
            if now - session.heardAt >= timeout { reset(session.id, now: now, into: &outputs) }
        }
        if builtIns?.session == nil, isDelayed(at: now) {
            if now >= builtIns?.notBefore ?? now { openBuiltInSession(now: now, context: context, into: &outputs) }
        } else if builtIns?.session == nil, own.isEmpty {
            builtIns = BuiltInCatchUp()
            return
        }
        planBuiltInReview(timer: timer, now: now, into: &outputs)
    }

    private func isDelayed(at now: Instant) -> Bool {
        guard standing != .removed else { return false }
        return !refusals.withheld.isEmpty || !snapshotReceiver.isIdle || !catchUp.isEmpty && now - catchUp.since >= BuiltInCatchUp.interval
            || own.contains { $0.isFetching && now - $0.openedAt >= BuiltInCatchUp.interval }
    }

    /// Prefers a peer that has something new and was heard from recently.
    private mutating func openBuiltInSession(now: Instant, context: NodeContext, into outputs: inout [Output]) {
        func isSuitable(_ peer: ActorID) -> Bool {
            guard let member = context.member(peer), member.address != context.member(actor)?.address else { return false }
            return context.features(of: peer).contains(.builtInsFirst)
        }
        let differing = peerDigests.differences.filter { isSuitable($0.actor) }
        let fresh = differing.filter { now - $0.heardAt <= Self.freshness }
        guard let peer = random.element(of: fresh.isEmpty ? differing : fresh)?.actor ?? random.element(of: context.members)?.actor,
            isSuitable(peer), let server = context.member(peer), let passedOver = builtIns?.passedOver
        else { return }
        let (id, ledger) = (SessionID(.node, nextNumber), context.ledger)
        nextNumber += 1
        let decoder = FrameDecoder(cluster: envelope.cluster, limit: limits.messageBytes)
        builtIns?.session = BuiltInSession(id: id, server: server, decoder: decoder, passedOver: passedOver, now: now)
        outputs.append(.openSession(id, to: server.address))
        // Without a sample, the server responds with its state at once.
        let buckets = ledger.bucketDigests(bits: ledger.suitableBucketBits)
        var writer = envelope.writer()
        SyncFrame.greeting(.init(actor: actor, fingerprint: ledger.fingerprint, buckets: buckets)).write(to: &writer)
        write(writer, to: id, into: &outputs)
    }

    /// Handles the session's next frame. Returns false if there is none, or the session has ended.
    mutating func readBuiltInFrame(now: Instant, context: NodeContext, into outputs: inout [Output]) throws(MalformedInput) -> Bool {
        // The session is moved out, so that its arrays are not copied. It is put back even after an error, which resets it.
        guard var session = builtIns?.session.take() else { return false }
        var isOpen = true
        defer { if isOpen { builtIns?.session = session } }
        guard let frame = try session.decoder.next() else { return false }
        switch (try SyncFrame.read(from: frame), session.asked.isEmpty) {
        case (nil, _): break
        case (.standing(let standing), _): session.standing = standing
        case (.equal, true), (.refusal, _): isOpen = false
        case (.state(let part), true):
            session.stateBytes += frame.remaining
            guard session.stateBytes <= limits.messageBytes else {
                throw MalformedInput("a state of more than \(limits.messageBytes) bytes")
            }
            session.learn(part.state)
            if part.isLast { isOpen = requestBuiltIns(&session, now: now, context: context, into: &outputs) }
        case (.chunk(let chunk), false): try session.take(chunk, now: now)
        case (.empties(let empties), false): session.take(empties, now: now)
        case (.end(let remaining, let updates), false):
            try session.putBack(remaining)
            if let updates { session.learn(updates.state) }
            isOpen = requestBuiltIns(&session, now: now, context: context, into: &outputs)
        default: throw MalformedInput("unexpected frame")
        }
        let held = session.content
        if isOpen, held.bytes > limits.heldBytes / 2 || held.chunks.count + held.empties.count + session.names.count > limits.heldChunks / 2
        {
            // The built-in tables are a backlog themselves, which the ordinary sessions can resume.
            builtIns?.notBefore = now + BuiltInCatchUp.overflowPause
            isOpen = false
        }
        if !isOpen { outputs.append(.finish(session.id)) }
        return isOpen
    }

    /// Sends the next request. If none is left, it gives the versions to the store and returns false.
    private mutating func requestBuiltIns(
        _ session: inout BuiltInSession, now: Instant, context: NodeContext, into outputs: inout [Output]
    ) -> Bool {
        let wants = session.nextWants(limit: limits.syncRequestRanges, context.ledger)
        guard !wants.isEmpty else {
            submitBuiltIns(of: session, now: now, context: context, into: &outputs)
            return false
        }
        var request = ReadRequest(wants: wants, byteLimit: rates.requestBytes(for: session.server.actor))
        request.selectsBuiltIns = true
        var writer = ByteWriter()
        SyncFrame.request(request).write(to: &writer)
        write(writer, to: session.id, into: &outputs)
        return true
    }

    /// The group never requires a version that wrote other tables.
    private mutating func submitBuiltIns(of session: BuiltInSession, now: Instant, context: NodeContext, into outputs: inout [Output]) {
        let (content, ledger) = (session.content, context.ledger)
        let fetched = content.versions.all
        var passedOver = session.examined
        for sets in [fetched, session.mixed] { for (actor, versions) in sets { passedOver.remove(versions, of: actor) } }
        let isRepeated = !ledger.hasApplied(builtIns?.submitted ?? VersionSets())
        builtIns?.passedOver = passedOver
        builtIns?.submitted = fetched
        builtIns?.notBefore = now + (isRepeated ? BuiltInCatchUp.blockedPause : BuiltInCatchUp.interval)
        let namesDependent = context.features(of: session.server.actor).contains(.builtInDependencies)
        if namesDependent, session.standing?.hasCaughtUp == true, !caughtUp.isComplete {
            builtInsToApply = fetched
            builtInsToApply?.insert(session.mixed)
        }
        guard !content.isEmpty else { return }
        let (omitsCells, isClosed) = (!content.empties.isEmpty || content.chunks.contains { $0.ties == .reduced }, session.isClosed(ledger))
        if omitsCells, isClosed, ledger.hasApplied(session.mixed) {
            return submit(CatchUp.Release(content: content, required: fetched), now: now, context: context, into: &outputs)
        }
        if omitsCells, isClosed, namesDependent {
            // Nothing says what has overwritten an empty version, but no row needs it.
            var independent = HeldChunks()
            let dependent = session.dependent(ledger)
            for chunk in content.chunks where !dependent.contains(chunk.id) {
                // A whole update of a row whose insert is left out must wait for it, as a broadcast would.
                independent.append(
                    chunk.ties == .reduced ? chunk : Chunk(id: chunk.id, timestamp: chunk.timestamp, body: chunk.body), now: now)
            }
            guard !independent.isEmpty else { return }
            return submit(
                CatchUp.Release(content: independent, required: independent.versions.all), now: now, context: context, into: &outputs)
        }
        // Chunks that have all their cells are as good as broadcasts. The others lack what overwrote them.
        let whole = content.chunks.filter { $0.ties != .reduced }.map { Chunk(id: $0.id, timestamp: $0.timestamp, body: $0.body) }
        outputs.append(.arrivedTogether(VersionGroup(chunks: whole, empties: [])))
    }
}
