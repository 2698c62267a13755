/// The server side of a sync session: it reads the requested versions from the store and sends them.
extension Sync {
    /// A response is written in about this many steps, so that the client hears from this node even if a write arrives only as a whole.
    private static let writesPerResponse = 8
    /// The smallest write, and the smallest chunk that is sent in parts.
    private static let leastWriteBytes = 4 * 1_024
    private static let leastSplitBytes = 32 * 1_024
    /// An upper bound on the size of a chunk frame without the chunk's body.
    private static let chunkOverhead = 128

    mutating func opened(_ id: SessionID, from client: Address, now: Instant, into outputs: inout [Output]) {
        if served.count >= limits.servedSessions, let index = served.firstIndex(where: { $0.mayYield(at: now) }) {
            // Slow clients take turns, so that they cannot keep all others out.
            outputs.append(.measure(.dropped(.servedSessions)))
            refuse(served.remove(at: index).id, .busy, needsEnvelope: false, into: &outputs)
        }
        guard served.count < limits.servedSessions, !chaos.point(.serverBusy) else {
            outputs.append(.measure(.dropped(.servedSessions)))
            refuse(id, .busy, needsEnvelope: true, into: &outputs)
            return
        }
        let decoder = FrameDecoder(cluster: envelope.cluster, limit: limits.messageBytes)
        served.append(ServedSession(id: id, client: client, liveness: SessionLiveness(heardAt: now), decoder: decoder))
        outputs.append(.schedule(.session(id), at: now + configuration.sessionTimeout))
    }

    /// Sends the reason and closes this direction. The client then closes its own, so the session need not be tracked.
    private mutating func refuse(_ id: SessionID, _ reason: SyncFrame.Refusal.Reason, needsEnvelope: Bool, into outputs: inout [Output]) {
        var writer = needsEnvelope ? envelope.writer() : ByteWriter()
        SyncFrame.refusal(.init(reason: reason, retryAfter: configuration.retryAfter)).write(to: &writer)
        write(writer, to: id, into: &outputs)
        outputs.append(.finish(id))
    }

    mutating func serverReceived(
        _ frame: ByteReader, at index: Int, now: Instant, context: NodeContext, into outputs: inout [Output]
    ) throws(MalformedInput) {
        guard let content = try SyncFrame.read(from: frame) else {
            outputs.append(.measure(.skipped(.sync)))
            return
        }
        if case .keepAlive = content { return }
        // Further pieces of a snapshot follow the one that the client has acknowledged.
        let inFlight = if case .sendingSnapshot = served[index].state { SnapshotLimits.pieceBytes.upperBound } else { 0 }
        served[index].liveness.unansweredBytes = min(served[index].liveness.unansweredBytes, inFlight)
        switch (served[index].state, content) {
        case (.opened, .greeting(let greeting)):
            guard removals.barring(greeting.actor) == nil else { return reset(served[index].id, now: now, into: &outputs) }
            served[index].actor = greeting.actor
            answer(greeting, isFirst: true, at: index, context: context, into: &outputs)
            // The client's digest may show that it has versions for this node too.
            if greeting.actor != actor { heard(greeting.fingerprint, from: greeting.actor, now: now, into: &outputs) }
        case (.comparing, .greeting(let greeting)): answer(greeting, isFirst: false, at: index, context: context, into: &outputs)
        case (.comparing(let isLast, let width), .sketch(let sketch, let canWiden)):
            guard width.map({ sketch.width == $0 }) ?? (sketch.width <= Sketch.widthLimit) else {
                throw MalformedInput("a sketch with the unexpected width \(sketch.width)")
            }
            answer(sketch, isLast: isLast, canWiden: canWiden, at: index, ledger: context.ledger, into: &outputs)
        case (.idle, .examine(let question)):
            served[index].state = .examining
            outputs.append(.examine(question.answerable(with: context.ledger), for: served[index].id))
        case (.idle, .request(let request)): serve(request, resuming: nil, at: index, now: now, ledger: context.ledger, into: &outputs)
        case (.idle, .resumingRequest(let request, let points)):
            serve(request, resuming: usesParts ? points : nil, at: index, now: now, ledger: context.ledger, into: &outputs)
        case (_, .snapshot(let frame)): try serverReceived(snapshot: frame, at: index, now: now, into: &outputs)
        case (.reading, .request), (.examining, .request), (.estimatingSnapshot, .request), (.sendingSnapshot, .request),
            (.reading, .resumingRequest), (.reading, .examine),
            (.examining, .examine), (.estimatingSnapshot, .examine), (.sendingSnapshot, .examine):
            throw MalformedInput("a request arrived before the previous one was answered")
        case (.opened, .request), (.comparing, .request), (.idle, .greeting), (.reading, .greeting), (.examining, .greeting), (_, .equal),
            (_, .refusal), (_, .state), (_, .chunk), (_, .empties), (_, .end), (_, .rows), (_, .sample), (_, .sketch),
            (_, .wider), (.estimatingSnapshot, .greeting), (.sendingSnapshot, .greeting), (.opened, .examine), (.comparing, .examine),
            (_, .resumingRequest), (_, .part), (_, .keepAlive), (_, .standing):
            throw MalformedInput("unexpected frame")
        }
    }

    private mutating func serve(
        _ request: ReadRequest, resuming points: [ResumePoint]?, at index: Int, now: Instant, ledger: VersionLedger,
        into outputs: inout [Output]
    ) {
        let wants = request.wants.compactMap { sensible($0, ledger: ledger) }
        let byteLimit = chaos.point(.answerCut) ? 1 : min(max(request.byteLimit, 1), limits.syncRequestBytes)
        served[index].wasSlow = served[index].respondedAt.map { now - $0 >= ServedSession.slowAfter } ?? false
        served[index].byteLimit = byteLimit
        served[index].resumePoints = points.map { Array($0.prefix(PartialValues.countLimit)) }
        if points != nil, let id = served[index].large?.chunk.id, wants.first == Self.want(for: id) {
            return respond(with: [], [], remaining: Array(wants.dropFirst()), at: index, now: now, ledger: ledger, into: &outputs)
        }
        served[index].large = nil
        served[index].state = .reading(overflow: Array(wants.dropFirst(limits.syncRequestRanges)))
        var read = ReadRequest(wants: Array(wants.prefix(limits.syncRequestRanges)), byteLimit: byteLimit)
        read.selectsBuiltIns = request.selectsBuiltIns
        outputs.append(.read(read, for: served[index].id))
    }

    private static func want(for id: ChunkID) -> ReadRequest.Want { .sequences(id.actor, version: id.version, IntervalSet(id.sequences)) }

    /// Clips a want to the versions that this node can know about; nil if nothing is left.
    private func sensible(_ want: ReadRequest.Want, ledger: VersionLedger) -> ReadRequest.Want? {
        let head = ledger.head(of: want.actor)
        guard want.versions.lowerBound <= head else { return nil }
        switch want {
        case .versions(let actor, let versions): return .versions(actor, versions.clamped(to: 1...head))
        case .sequences: return want
        }
    }

    /// The states that have changed since the client last got them. The new versions may have overwritten cells that a response omitted.
    private mutating func updates(at index: Int, _ ledger: VersionLedger) -> SyncFrame.StateFrame? {
        let state = ledger.state(of: served[index].changedActors)
        served[index].changedActors = []
        return state.actors.isEmpty ? nil : SyncFrame.StateFrame(fingerprint: ledger.fingerprint, isLast: true, state: state)
    }

    /// Sends the rows that the store read for an audit.
    mutating func examined(_ result: AuditResult?, for id: SessionID, now: Instant, into outputs: inout [Output]) {
        guard let index = served.firstIndex(where: { $0.id == id }) else { return }
        served[index].liveness.heardAt = now
        served[index].state = .idle
        var writer = ByteWriter()
        if case .answer(let answer)? = result { SyncFrame.rows(answer).write(to: &writer) }
        SyncFrame.end(remaining: []).write(to: &writer)
        write(writer, to: served[index].id, into: &outputs)
    }

    /// Sends what the store has read, unless the session has ended in the meantime.
    mutating func read(_ result: StoreReply, for id: SessionID, now: Instant, ledger: VersionLedger, into outputs: inout [Output]) {
        guard let index = served.firstIndex(where: { $0.id == id }) else { return }
        guard case .reading(let overflow) = served[index].state else {
            preconditionFailure("a served session must be reading when the store responds")
        }
        switch result {
        case .read(var chunks, let empties, let remaining):
            // A peer would reject so large a frame and reset the session, which would block the chunks after it. Skip it; the peer keeps a
            // gap.
            let largest = limits.messageBytes - Self.chunkOverhead
            for chunk in chunks where chunk.body.count > largest { outputs.append(.measure(.dropped(.messageBytes))) }
            if chunks.contains(where: { $0.body.count > largest }) { chunks.removeAll { $0.body.count > largest } }
            // The store exceeds the byte limit only with a single chunk.
            if served[index].resumePoints != nil, chunks.count == 1,
                chunks[0].body.count > max(served[index].byteLimit, Self.leastSplitBytes)
            {
                let chunk = chunks.removeLast()
                served[index].large = (chunk, ChunkPart.digest(of: chunk.body))
            }
            respond(with: chunks, empties, remaining: remaining + overflow, at: index, now: now, ledger: ledger, into: &outputs)
        case .failed:
            served.remove(at: index)
            refuse(id, .storeFailed, needsEnvelope: false, into: &outputs)
        case .applied, .savedMembers, .audit, .snapshot, .unsupported:
            preconditionFailure("the store must answer a read with data or a failure")
        }
    }

    /// Writes a response, including the next parts of the session's large chunk.
    private mutating func respond(
        with chunks: [Chunk], _ empties: [EmptyVersions], remaining: [ReadRequest.Want], at index: Int, now: Instant, ledger: VersionLedger,
        into outputs: inout [Output]
    ) {
        let (id, byteLimit) = (served[index].id, served[index].byteLimit)
        let writeBytes = max(byteLimit / Self.writesPerResponse, Self.leastWriteBytes)
        // Restart the idle timeout, because the client was waiting for this node.
        served[index].liveness.heardAt = now
        served[index].respondedAt = now
        served[index].state = .idle
        var writer = ByteWriter()
        func send(_ frame: SyncFrame) {
            if writer.count >= writeBytes {
                write(writer, to: id, into: &outputs)
                writer = ByteWriter()
            }
            frame.write(to: &writer)
        }
        for chunk in chunks { send(.chunk(chunk)) }
        var remaining = remaining
        var hasReduced = !empties.isEmpty || chunks.contains { $0.ties == .reduced }
        if let (chunk, digest) = served[index].large {
            let size = chunk.body.count
            let start = served[index].resumePoints?.first { $0.digest == digest && $0.offset < size }?.offset ?? 0
            let end = min(start + max(byteLimit, Self.leastSplitBytes), size)
            for offset in stride(from: start, to: end, by: writeBytes) {
                let part = chunk.with(body: Array(chunk.body[offset..<min(offset + writeBytes, end)]))
                send(.part(ChunkPart(chunk: part, digest: digest, size: size, offset: offset)))
            }
            if end < size { remaining.insert(Self.want(for: chunk.id), at: 0) } else { served[index].large = nil }
            if chunk.ties == .reduced { hasReduced = true }
        }
        if !empties.isEmpty { SyncFrame.empties(empties).write(to: &writer) }
        SyncFrame.end(remaining: remaining, updates: hasReduced ? updates(at: index, ledger) : nil).write(to: &writer)
        write(writer, to: id, into: &outputs)
    }
}
