/// The server side of a sync session: it reads the requested versions from the store and sends them.
extension Sync {
    /// Frames are buffered up to this size before they are written to the session.
    static let writeBytes = 256 * 1_024
    /// An upper bound on the size of a chunk frame without the chunk's body.
    private static let chunkOverhead = 128

    mutating func opened(_ id: SessionID, from client: Address, now: Instant, into outputs: inout [Output]) {
        guard served.count < limits.servedSessions, !chaos.point(.serverBusy) else {
            outputs.append(.measure(.dropped(.servedSessions)))
            refuse(id, .busy, needsEnvelope: true, into: &outputs)
            return
        }
        let decoder = FrameDecoder(cluster: envelope.cluster, limit: limits.messageBytes)
        served.append(ServedSession(id: id, client: client, heardAt: now, decoder: decoder))
        outputs.append(.schedule(.session(id), at: now + configuration.sessionTimeout))
    }

    /// Sends the reason and closes this direction. The client then closes its own, so the session need not be tracked.
    private func refuse(_ id: SessionID, _ reason: SyncFrame.Refusal.Reason, needsEnvelope: Bool, into outputs: inout [Output]) {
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
        switch (served[index].state, content) {
        case (.opened, .greeting(let greeting)):
            answer(greeting, isFirst: true, at: index, ledger: context.ledger, into: &outputs)
            // The client's digest may show that it has versions for this node too.
            if greeting.actor != actor { heard(greeting.fingerprint, from: greeting.actor, now: now, into: &outputs) }
        case (.comparing, .greeting(let greeting)): answer(greeting, isFirst: false, at: index, ledger: context.ledger, into: &outputs)
        case (.comparing(let isLast, let width), .sketch(let sketch, let canWiden)):
            guard width.map({ sketch.width == $0 }) ?? (sketch.width <= Sketch.widthLimit) else {
                throw MalformedInput("a sketch with the unexpected width \(sketch.width)")
            }
            answer(sketch, isLast: isLast, canWiden: canWiden, at: index, ledger: context.ledger, into: &outputs)
        case (.idle, .examine(let question)):
            served[index].state = .examining
            outputs.append(.examine(question.answerable(with: context.ledger), for: served[index].id))
        case (.idle, .request(let request)):
            let wants = request.wants.compactMap { sensible($0, ledger: context.ledger) }
            let overflow = Array(wants.dropFirst(limits.syncRequestRanges))
            served[index].state = .reading(overflow: overflow)
            let byteLimit = chaos.point(.answerCut) ? 1 : min(max(request.byteLimit, 1), limits.syncRequestBytes)
            outputs.append(
                .read(ReadRequest(wants: Array(wants.prefix(limits.syncRequestRanges)), byteLimit: byteLimit), for: served[index].id))
        case (_, .snapshot(let frame)): try serverReceived(snapshot: frame, at: index, now: now, into: &outputs)
        case (.reading, .request), (.examining, .request), (.estimatingSnapshot, .request), (.sendingSnapshot, .request),
            (.reading, .examine),
            (.examining, .examine), (.estimatingSnapshot, .examine), (.sendingSnapshot, .examine):
            throw MalformedInput("a request arrived before the previous one was answered")
        case (.opened, .request), (.comparing, .request), (.idle, .greeting), (.reading, .greeting), (.examining, .greeting), (_, .equal),
            (_, .refusal), (_, .state), (_, .chunk), (_, .empties), (_, .end), (_, .rows), (_, .sample), (_, .sketch),
            (_, .wider), (.estimatingSnapshot, .greeting), (.sendingSnapshot, .greeting), (.opened, .examine), (.comparing, .examine):
            throw MalformedInput("unexpected frame")
        }
    }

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
        served[index].heardAt = now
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
        // Restart the idle timeout, because the client was waiting for this node.
        served[index].heardAt = now
        switch result {
        case .read(let chunks, let empties, let remaining):
            served[index].state = .idle
            var writer = ByteWriter()
            for chunk in chunks {
                // A peer would reject so large a frame and reset the session, which would block the chunks after it. Skip it; the peer
                // keeps a gap.
                guard chunk.body.count <= limits.messageBytes - Self.chunkOverhead else {
                    outputs.append(.measure(.dropped(.messageBytes)))
                    continue
                }
                SyncFrame.chunk(chunk).write(to: &writer)
                guard writer.count >= Self.writeBytes else { continue }
                write(writer, to: id, into: &outputs)
                writer = ByteWriter()
            }
            if !empties.isEmpty { SyncFrame.empties(empties).write(to: &writer) }
            let hasReduced = !empties.isEmpty || chunks.contains { $0.ties == .reduced }
            SyncFrame.end(remaining: remaining + overflow, updates: hasReduced ? updates(at: index, ledger) : nil).write(to: &writer)
            write(writer, to: id, into: &outputs)
        case .failed:
            served.remove(at: index)
            refuse(id, .storeFailed, needsEnvelope: false, into: &outputs)
        case .applied, .savedMembers, .audit, .snapshot, .unsupported:
            preconditionFailure("the store must answer a read with data or a failure")
        }
    }
}
