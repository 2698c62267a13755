/// Lazy repair: nodes announce chunk IDs, and a node that lacks an announced chunk requests it with a graft.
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
            // There is no point in announcing more chunks than the cache can serve.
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
            // Pick a member half the region away. It is then in another span, and the chunks that it lacks are not announced straight back
            // here.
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

    /// - Parameter ids: in ascending order. IDs of several actors share a message.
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

    /// Splits the chunk IDs of one actor into lists within the size limit.
    private func lists(of ids: [ChunkID]) -> [ChunkList] {
        let step = max(1, limits.announcedChunks)
        return stride(from: 0, to: ids.count, by: step).map { start in
            ChunkList(sender: address, ids: ids[start..<min(start + step, ids.count)])
        }
    }

    // MARK: Repairing

    /// Chunks sent within this time before a connection was lost may not have arrived.
    private static let inFlight = Duration.seconds(1)
    /// The maximum number of lost connections per second that cause an announcement. More are lost when this node closes all its
    /// connections.
    private static let lossesLimit = 16

    /// Announces recent chunks to a peer whose connection was lost, as happens with the first message after the peer restarts. This is done
    /// for a leaf of the regional trees, which sends no acknowledgements; for a child in the ring tree; and for a gateway, which may have
    /// no substitute. Other peers get nothing, or the whole cluster would reconnect to a node that has closed its connections.
    mutating func peerLost(_ peer: Address, now: Instant, context: NodeContext, into outputs: inout [Output]) {
        guard !hasLeft else { return }
        if pulls.isActive { repeatRequests(to: peer, into: &outputs) }
        if let member = contacts.lost(peer) { greet(member, now: now, into: &outputs) }
        if now >= losses.until { losses = (0, now + .seconds(1)) }
        guard isRegional(among: context.members.count), losses.count < Self.lossesLimit else { return }
        losses.count += 1
        let ids = cache.names(since: now - Self.inFlight, limit: limits.announcedChunks)
        guard !ids.isEmpty else { return }
        refreshMap(context)
        guard let member = context.members.first(where: { $0.address == peer })?.actor else { return }
        let wasSentTo =
            now < ringUsedAt + Self.inFlight || relays.awaits(member, now: now)
            || map.local.contains { context.members[$0].record.actor == member }
        if wasSentTo { announce(ids.sorted(), to: [peer], into: &outputs) }
    }

    mutating func heard(_ list: ChunkList, now: Instant, context: NodeContext, into outputs: inout [Output]) {
        if context.members.count <= 2 * configuration.fanout { outputs.append(.contacted(list.sender)) }
        for id in list.ids where !context.isKnown(id) && !cache.contains(id) {
            // In the regional trees the announcer is a neighbour, so a copy in flight is about as near and a short wait suffices.
            let isNear = id.isComplete && isRegional(among: context.members.count) && map.legacyMembers == 0
            let delay = isNear ? relays.timeout(with: home, isCold: true) : nil
            let isFull = chaos.point(.missingFull) || !missing.announced(id, by: list.sender, now: now, delay: delay)
            if isFull { outputs.append(.measure(.dropped(.missingChunks))) }
        }
        if let next = missing.nextDeadline { wake(at: next, into: &outputs) }
    }

    mutating func graft(now: Instant, context: NodeContext, into outputs: inout [Output]) {
        let due = missing.due(now: now) { [pulls] in context.isKnown($0) || pulls.contains($0) }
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

    /// Answers a graft from the cache, and returns the number of chunks sent.
    mutating func serve(_ list: ChunkList, limit: Int, context: NodeContext, into outputs: inout [Output]) -> Int {
        if chaos.point(.graftUnanswered) { return 0 }
        if isLearnt { learnt.graft(list.sender) }
        // Limit the response, so that a peer cannot make this node send gigabytes by asking for more than an announcement holds.
        if list.ids.count > max(0, limit) { outputs.append(.measure(.dropped(.announcedChunks))) }
        var payloads = list.ids.prefix(max(0, limit)).compactMap { cache.payload($0) }
        let (count, large) = (payloads.count, payloads.map(\.id).filter(offered.cache.contains))
        if !large.isEmpty, offer(large, as: .grafted, to: [list.sender], context: context, into: &outputs).isEmpty {
            payloads.removeAll { offered.cache.contains($0.id) }
        }
        for message in pack(payloads[...], as: .grafted) { send(message, to: list.sender, into: &outputs) }
        return count
    }
}
