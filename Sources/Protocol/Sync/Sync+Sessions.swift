/// What client and server sessions have in common: reading frames, timeouts, and the ways in which a session ends.
extension Sync {
    mutating func finished(_ id: SessionID, now: Instant, into outputs: inout [Output]) {
        if builtIns?.session?.id == id {
            outputs.append(.finish(id))
            builtIns?.session = nil
        } else if let index = served.firstIndex(where: { $0.id == id }) {
            outputs.append(.finish(id))
            served.remove(at: index)
            var actions: [SnapshotAction] = []
            snapshotSender.sessionFinished(id, into: &actions)
            perform(actions, now: now, into: &outputs)
        } else if let index = own.firstIndex(where: { $0.id == id }) {
            let session = own.remove(at: index)
            guard session.isActive else {
                // Only now can the next session with this server be opened.
                if round.hasAdvanced { plan(at: max(now, earliestRound), into: &outputs) }
                return hurryVerification(now: now, into: &outputs)
            }
            // The server closed the session early.
            outputs.append(.finish(id))
            broke(session, now: now, into: &outputs)
        }
    }

    mutating func lost(_ id: SessionID, now: Instant, into outputs: inout [Output]) {
        if builtIns?.session?.id == id { builtIns?.session = nil }
        served.removeAll { $0.id == id }
        snapshotSender.sessionLost(id)
        guard let index = own.firstIndex(where: { $0.id == id }) else { return }
        let session = own.remove(at: index)
        if session.isActive { broke(session, now: now, into: &outputs) }
    }

    private mutating func broke(_ session: ClientSession, now: Instant, into outputs: inout [Output]) {
        var session = session
        // A session that delivered nothing says nothing about the peer's versions, so it does not count towards the backoff.
        if session.chunks == 0 {
            session.hasAsked = false
            incomplete.gotNothing(from: session.server.actor)
        }
        if standing != nil, !session.hasResponded { caughtUp.noteSilence(of: session.server.actor, now: now) }
        if !session.asked.isEmpty { rates.record(session.response.meter, from: session.server.actor, now: now) }
        // A link that resets regularly would lose much of its time to pauses.
        end(session, restFor: session.wasProductive ? .zero : configuration.retryAfter, isComplete: false, now: now, into: &outputs)
    }

    /// Aborts a session in both directions.
    mutating func reset(_ id: SessionID, now: Instant, into outputs: inout [Output]) {
        outputs.append(.reset(id))
        if let index = own.firstIndex(where: { $0.id == id }) { own[index].isAborted = true }
        lost(id, now: now, into: &outputs)
    }

    /// Cleans up after a client session, and plans another round soon if some peer still differs.
    mutating func end(_ session: ClientSession, restFor rest: Duration, isComplete: Bool, now: Instant, into outputs: inout [Output]) {
        outputs.append(.measure(.synced(with: session.server.actor, chunks: session.chunks, bytes: session.bytes)))
        let isUnfinished = catchUp.suspend(session.id, progressAt: session.progressAt)
        if isUnfinished, session.approach == .retry, session.progressAt != nil { refusals.retryWasInterrupted() }
        if isUnfinished, session.wasProductive {
            // What the session delivered may be held back, so the ledger does not show that it was fruitful.
            (round.hasAdvanced, round.pause) = (true, configuration.minimumInterval)
            plan(at: max(now, earliestRound), into: &outputs)
        }
        wakeWaitingSessions()
        audit.end(session.id)
        if usesSnapshots {
            var actions: [SnapshotAction] = []
            snapshotReceiver.sessionEnded(session.id, with: session.server.actor, isComplete: isComplete, now: now, into: &actions)
            perform(actions, now: now, into: &outputs)
        }
        if session.hasAsked { round.hasAsked = true }
        hurryVerification(now: now, into: &outputs)
        let rest = max(rest, session.isCostly ? configuration.maximumInterval : .zero)
        if rest > .zero { self.rest(session.server.actor, until: now + rest) }
        if !peerDigests.differences.isEmpty { plan(at: max(now + jittered(configuration.settleTime), earliestRound), into: &outputs) }
    }

    mutating func checkProgress(of id: SessionID, now: Instant, into outputs: inout [Output]) {
        guard
            let liveness = own.first(where: { $0.id == id })?.liveness ?? served.first(where: { $0.id == id })?.liveness
        else { return }
        let deadline = liveness.deadline(after: timeout(with: id))
        if deadline <= now {
            reset(id, now: now, into: &outputs)
        } else {
            // The deadline moves closer when the peer responds to a large write.
            outputs.append(.schedule(.session(id), at: min(deadline, now + configuration.sessionTimeout)))
        }
    }

    mutating func received(_ id: SessionID, _ bytes: [UInt8], now: Instant, context: NodeContext, into outputs: inout [Output]) {
        outputs.append(.measure(.received(.sync, bytes: bytes.count)))
        if let index = own.firstIndex(where: { $0.id == id }) {
            own[index].hasResponded = true
            caughtUp.heard(from: own[index].server.actor)
            if own[index].isActive, chaos.point(.sessionAbandoned) { return reset(id, now: now, into: &outputs) }
            if own[index].liveness.unansweredBytes > 0 { own[index].wroteAt = own[index].liveness.heardAt }
            own[index].liveness = SessionLiveness(heardAt: now)
            own[index].response.meter.add(bytes.count, now: now)
            own[index].decoder.append(bytes)
            read(own[index].server.address, id, now: now, into: &outputs) { sync, outputs throws(MalformedInput) in
                // An earlier frame may have ended the session.
                guard let index = sync.own.firstIndex(where: { $0.id == id }) else { return false }
                guard let frame = try sync.own[index].decoder.next() else { return false }
                try sync.clientReceived(frame, at: index, now: now, context: context, into: &outputs)
                return true
            }
            keepAlive(id, now: now, into: &outputs)
        } else if builtIns?.session?.id == id, let server = builtIns?.session?.server {
            builtIns?.session?.received(bytes, now: now)
            read(server.address, id, now: now, into: &outputs) { sync, outputs throws(MalformedInput) in
                try sync.readBuiltInFrame(now: now, context: context, into: &outputs)
            }
        } else if let index = served.firstIndex(where: { $0.id == id }) {
            served[index].liveness.heardAt = now
            served[index].decoder.append(bytes)
            read(served[index].client, id, now: now, into: &outputs) { sync, outputs throws(MalformedInput) in
                guard let index = sync.served.firstIndex(where: { $0.id == id }) else { return false }
                guard let frame = try sync.served[index].decoder.next() else { return false }
                try sync.serverReceived(frame, at: index, now: now, context: context, into: &outputs)
                return true
            }
        }
    }

    /// Tells a server that its response is still arriving, because it hears nothing else until the next request.
    private mutating func keepAlive(_ id: SessionID, now: Instant, into outputs: inout [Output]) {
        guard let index = own.firstIndex(where: { $0.id == id }), own[index].isActive, own[index].liveness.unansweredBytes == 0,
            now - own[index].wroteAt >= configuration.sessionTimeout / 4
        else { return }
        var writer = ByteWriter()
        SyncFrame.keepAlive.write(to: &writer)
        write(writer, to: id, into: &outputs)
    }

    /// Processes frames until `next` returns false. Resets the session if a frame is malformed.
    private mutating func read(
        _ peer: Address, _ id: SessionID, now: Instant, into outputs: inout [Output],
        next: (inout Sync, inout [Output]) throws(MalformedInput) -> Bool
    ) {
        do throws(MalformedInput) {
            while try next(&self, &outputs) {}
        } catch {
            outputs.append(.notify(.malformed(from: peer, reason: "a sync session: \(error)")))
            reset(id, now: now, into: &outputs)
        }
    }
}
