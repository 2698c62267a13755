/// Lazy repair: names of chunks are announced, and who lacks one asks for it.
extension Broadcast {
    // MARK: Announcing

    mutating func enqueueAnnouncement(
        of id: ChunkID, to audience: Audience, now: Instant, members: MemberTable, into outputs: inout [Output]
    ) {
        guard configuration.kind == .trees else { return }
        if audience == .neighbour {
            guard map.local.count > 1 else { return }
        } else if !isLearnt {
            guard let own = members.memberIndex(of: actor) else { return }
            let tree = RingTree(members: members, own: own, origin: id.actor, fanout: configuration.fanout)
            guard !tree.lazyPositions.isEmpty || (audience == .children && !tree.eagerPositions.isEmpty) else { return }
        }
        guard announcing.count < limits.cachedChunks else {
            // More than can be served from the cache need not be offered.
            outputs.append(.measure(.dropped(.announcedChunks)))
            return
        }
        announcing.append((id, audience))
        if announceAt == nil { scheduleAnnouncement(now: now, into: &outputs) }
    }

    mutating func scheduleAnnouncement(now: Instant, into outputs: inout [Output]) {
        announceAt = now + configuration.announceInterval
        outputs.append(.schedule(.announce, at: now + configuration.announceInterval))
    }

    mutating func announce(context: NodeContext, into outputs: inout [Output]) {
        let members = context.members
        var queued = announcing
        announcing.removeAll(keepingCapacity: announcing.capacity <= 256)
        guard let own = members.memberIndex(of: actor) else { return }
        queued.sort { $0.id < $1.id }
        if isLearnt { return announce(queued.map(\.id), to: learnt.lazy, into: &outputs) }
        if queued.contains(where: { $0.audience == .neighbour }) {
            refreshMap(context)
            // Half the region away, so that it lies in another span, and what it lacks does not come back here next.
            let neighbour = map.local[(map.ownIndex + map.local.count / 2 + (map.local.count > 2 ? 1 : 0)) % map.local.count]
            let ids = queued.filter { $0.audience == .neighbour }.map(\.id)
            if map.local.count > 1 { announce(ids, to: [members[neighbour].record.address], into: &outputs) }
            queued.removeAll { $0.audience == .neighbour }
        }
        var rest = queued[...]
        while let origin = rest.first?.id.actor {
            let run = rest.prefix { $0.id.actor == origin }
            rest = rest.dropFirst(run.count)
            let tree = RingTree(members: members, own: own, origin: origin, fanout: configuration.fanout)
            let lazy = tree.lazyPositions.map { tree.lazyChild($0).address }
            let eager = tree.eagerPositions.map { tree.eagerChild($0).address }
            announce(run.map(\.id), to: lazy, into: &outputs)
            announce(run.filter { $0.audience == .children }.map(\.id), to: eager, into: &outputs)
        }
    }

    /// - Parameter ids: ascending. Those of several actors share a message.
    private func announce(_ ids: [ChunkID], to targets: [Address], into outputs: inout [Output]) {
        guard !targets.isEmpty else { return }
        let step = max(1, limits.announcedChunks)
        for start in stride(from: 0, to: ids.count, by: step) {
            let named = ids[start..<min(start + step, ids.count)]
            var writer = envelope.writer(capacity: 32 + 8 * named.count)
            var rest = named
            while let origin = rest.first?.actor {
                let run = rest.prefix { $0.actor == origin }
                rest = rest.dropFirst(run.count)
                writer.write(.announcement, ChunkList(sender: address, ids: run))
            }
            for target in targets {
                send(writer.bytes, to: target, into: &outputs)
                outputs.append(.measure(.announced(chunks: named.count)))
            }
        }
    }

    /// Cuts names of one actor into lists within the bound.
    private func lists(of ids: [ChunkID]) -> [ChunkList] {
        let step = max(1, limits.announcedChunks)
        return stride(from: 0, to: ids.count, by: step).map { start in
            ChunkList(sender: address, ids: ids[start..<min(start + step, ids.count)])
        }
    }

    // MARK: Repairing

    /// How long ago something may have been sent that is lost with a connection.
    private static let inFlight = Duration.seconds(1)
    /// Lost connections of one second that are answered. More are lost when this node closes them all.
    private static let lossesLimit = 16

    /// A member that was started again knows nothing of the old connection, and the first message shows that. A leaf of the regional
    /// trees gives no receipt, so it is told what there was; so is one in the ring, which knows no regions, and a gateway, for which there
    /// may be no other. Nobody else is: were all told, the whole world would dial one that has closed its connections.
    mutating func peerLost(_ peer: Address, now: Instant, context: NodeContext, into outputs: inout [Output]) {
        guard !hasLeft else { return }
        if let member = contacts.lost(peer) { greet(member, now: now, into: &outputs) }
        if now >= losses.until { losses = (0, now + .seconds(1)) }
        guard isRegional(among: context.members.count), losses.count < Self.lossesLimit else { return }
        losses.count += 1
        let ids = cache.names(since: now - Self.inFlight, limit: limits.announcedChunks)
        guard !ids.isEmpty else { return }
        refreshMap(context)
        guard let member = context.members.first(where: { $0.address == peer })?.actor else { return }
        let wasSentTo =
            now < ringUsedAt + Self.inFlight || handovers.awaits(member, now: now)
            || map.local.contains { context.members[$0].record.actor == member }
        if wasSentTo { announce(ids.sorted(), to: [peer], into: &outputs) }
    }

    mutating func heard(_ list: ChunkList, now: Instant, context: NodeContext, into outputs: inout [Output]) {
        for id in list.ids where !context.isKnown(id) && !cache.contains(id) {
            // In the regional trees a neighbour has told it: whatever is on its way is about as near.
            let isNear = id.isComplete && isRegional(among: context.members.count) && map.strangers == 0
            let delay = isNear ? handovers.patience(with: home, isCold: true) : nil
            let isFull = chaos.point(.missingFull) || !missing.announced(id, by: list.sender, now: now, delay: delay)
            if isFull { outputs.append(.measure(.dropped(.missingChunks))) }
        }
        if let next = missing.nextDeadline { wake(at: next, into: &outputs) }
    }

    mutating func graft(now: Instant, context: NodeContext, into outputs: inout [Output]) {
        let due = missing.due(now: now) { context.isKnown($0) }
        if due.abandoned > 0 { outputs.append(.measure(.leftToSync(chunks: due.abandoned))) }
        var rest = due.grafts.sorted { ($0.0, $0.1) < ($1.0, $1.1) }[...]
        while let (announcer, first) = rest.first {
            let run = rest.prefix { $0.0 == announcer && $0.1.actor == first.actor }
            rest = rest.dropFirst(run.count)
            for list in lists(of: run.map(\.1)) {
                var writer = envelope.writer()
                writer.write(.graft, list)
                send(writer.bytes, to: announcer, into: &outputs)
                outputs.append(.measure(.graftSent(chunks: list.ids.count)))
            }
        }
    }

    /// Answers a graft with what the cache has. Returns how many chunks were sent.
    mutating func serve(_ list: ChunkList, limit: Int, into outputs: inout [Output]) -> Int {
        if chaos.point(.graftUnanswered) { return 0 }
        if isLearnt { learnt.graft(list.sender) }
        // A peer that asks for more at once than any announcement holds does not get to make us send gigabytes.
        if list.ids.count > max(0, limit) { outputs.append(.measure(.dropped(.announcedChunks))) }
        let payloads = list.ids.prefix(max(0, limit)).compactMap { cache.payload($0) }
        for message in pack(payloads[...], as: .grafted) { send(message, to: list.sender, into: &outputs) }
        return payloads.count
    }
}
