/// Connects `SnapshotReceiver` and `SnapshotSender` to the sync sessions that carry their frames.
extension Sync {
    /// The byte limit of a request. With snapshots enabled, the first response must not bring everything before a snapshot is considered.
    var requestBytes: Int { usesSnapshots ? min(limits.syncRequestBytes, configuration.copyBytes) : limits.syncRequestBytes }

    /// How long a round waits for broadcast to close a difference. Broadcast brings no history, so a new node's first round does not wait.
    var settleTime: Duration { usesSnapshots && isNewcomer && nextNumber == 0 ? .zero : configuration.settleTime }

    /// Called when a client session could request more versions. Returns true if it must not, because a snapshot takes their place.
    mutating func switchToSnapshot(at index: Int, needs: SyncNeeds, now: Instant, context: NodeContext, into outputs: inout [Output])
        -> Bool
    {
        if snapshotReceiver.excludesVersions {
            finish(at: index, restFor: .zero, now: now, into: &outputs)
            return true
        }
        guard snapshotReceiver.isIdle, !needs.isEmpty else { return false }
        var actions: [SnapshotAction] = []
        let (id, server) = (own[index].id, own[index].server)
        let bytes = prefersVersions(own[index], needs: needs) ? 0 : own[index].bytes
        let isPreferred = snapshotReceiver.prefersSnapshot(
            from: server.actor, fetchedBytes: bytes, now: now, context: context, random: &random, into: &actions)
        if isPreferred {
            own[index].state = .receivingSnapshot(needs)
            snapshotReceiver.begin(on: id, with: server, wants: needs.all(limit: SnapshotLimits.wants), into: &actions)
        }
        perform(actions, now: now, into: &outputs)
        return isPreferred
    }

    /// On a thin link, bytes cost more than merging them. A snapshot would repeat what the session has fetched, so it pays off only if
    /// many times as much is left.
    private func prefersVersions(_ session: ClientSession, needs: SyncNeeds) -> Bool {
        let rate = ResponseMeter.rate(of: session.bytes, in: session.transferTime)
        return rate < configuration.copyBytes / SnapshotLimits.thinLinkSeconds
            && needs.versions <= UInt64(SnapshotLimits.thinLinkFactor * session.chunks)
    }

    mutating func clientReceived(snapshot frame: SnapshotFrame, on id: SessionID, now: Instant, into outputs: inout [Output])
        throws(MalformedInput)
    {
        var actions: [SnapshotAction] = []
        try snapshotReceiver.received(frame, on: id, now: now, into: &actions)
        perform(actions, now: now, into: &outputs)
    }

    mutating func serverReceived(snapshot frame: SnapshotFrame, at index: Int, now: Instant, into outputs: inout [Output])
        throws(MalformedInput)
    {
        var actions: [SnapshotAction] = []
        let (id, client) = (served[index].id, served[index].client)
        switch (served[index].state, frame) {
        case (.idle, .ask(let request)):
            served[index].state = .estimatingSnapshot
            // A node that is catching up may have versions without the later ones that overwrote parts of them.
            let isBehind = !snapshotReceiver.isIdle || catchUp.isOverflown || own.contains { $0.isFarBehind && $0.isFetching }
            if usesSnapshots, !isBehind {
                snapshotSender.requested(request, on: id, from: client, now: now, into: &actions)
            } else {
                actions.append(.send(.decline(.unable), to: id))
            }
        case (.sendingSnapshot, .more): try snapshotSender.acknowledged(on: id, now: now, into: &actions)
        default: throw MalformedInput("unexpected frame")
        }
        perform(actions, now: now, into: &outputs)
    }

    mutating func snapshotAnswered(_ result: SnapshotResult, _ purpose: SnapshotPurpose, now: Instant, into outputs: inout [Output]) {
        var actions: [SnapshotAction] = []
        switch purpose {
        case .assess(let id): snapshotReceiver.assessed(result, for: id, now: now, into: &actions)
        case .write(let id, let attempt): snapshotReceiver.wrote(result, for: id, attempt: attempt, now: now, into: &actions)
        case .install: snapshotReceiver.installed(result, now: now, into: &actions)
        case .dropTaken: break
        case .estimate, .make, .read, .dropMade: snapshotSender.storeAnswered(result, purpose, now: now, random: &random, into: &actions)
        }
        perform(actions, now: now, into: &outputs)
    }

    mutating func tickSnapshots(now: Instant, context: NodeContext, into outputs: inout [Output]) {
        var actions: [SnapshotAction] = []
        snapshotReceiver.tick(now: now, context: context, into: &actions)
        snapshotSender.tick(now: now, into: &actions)
        perform(actions, now: now, into: &outputs)
    }

    mutating func perform(_ actions: [SnapshotAction], now: Instant, into outputs: inout [Output]) {
        for action in actions {
            switch action {
            case .send(let frame, let id): send(frame, to: id, now: now, into: &outputs)
            case .store(let task, let purpose): outputs.append(.snapshot(task, purpose))
            case .report(let notification): outputs.append(.snapshotNotification(notification))
            case .reset(let id): reset(id, now: now, into: &outputs)
            case .finish(let id, let rest): finish(at: snapshotSession(id), restFor: rest, now: now, into: &outputs)
            case .resumeVersions(let id):
                let index = snapshotSession(id)
                guard case .receivingSnapshot(let needs) = own[index].state else {
                    preconditionFailure("a snapshot's session must be in that state")
                }
                own[index].state = .holding(needs)
                own[index].liveness.heardAt = now
            case .visit(let peer): visit(peer, now: now, into: &outputs)
            }
        }
    }

    /// The index in `own` of the session that the receiver is using.
    private func snapshotSession(_ id: SessionID) -> Int {
        guard let index = own.firstIndex(where: { $0.id == id }) else { preconditionFailure("a snapshot's session must be open") }
        return index
    }

    private mutating func send(_ frame: SnapshotFrame, to id: SessionID, now: Instant, into outputs: inout [Output]) {
        if let index = served.firstIndex(where: { $0.id == id }) {
            served[index].liveness.heardAt = now
            switch frame {
            case .decline: served[index].state = .idle
            case .offer: served[index].state = .sendingSnapshot
            case .ask, .piece, .more: break
            }
        } else {
            let index = snapshotSession(id)
            own[index].liveness.heardAt = now
        }
        var writer = ByteWriter()
        SyncFrame.snapshot(frame).write(to: &writer)
        write(writer, to: id, into: &outputs)
    }
}
