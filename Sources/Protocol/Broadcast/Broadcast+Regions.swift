/// The regional trees: `docs/internals/broadcast.md`.
///
/// The origin sends a chunk to a gateway in every region at once, so that it crosses the world on one link. A gateway cuts its region into
/// spans and hands each to one of its members, who does the same. For the second tree the origin hands the whole world to a neighbour.
/// Whoever is handed a duty answers with a receipt; without one after a round trip, the duty goes to somebody else.
extension Broadcast {
    /// Chunks that travel in one message.
    private struct Parcel {
        var chunks: [ChunkID] = []
        /// Hops and encoding of each.
        var body = ByteWriter()
        var isBulky = false
    }

    /// What each byte adds to the wait for a receipt: a link is taken to carry 1 Mbit/s at least.
    private static let timePerByte = Duration.microseconds(8)

    /// Sends chunks of this node's own on their way.
    mutating func originate(_ payloads: [Payload], now: Instant, context: NodeContext, into outputs: inout [Output]) {
        // What is bulky goes down the second tree alone: what is written next is not behind it on the links of the first.
        let isBulky = payloads.first?.isBulky == true
        take(ChunkRoute(tree: isBulky ? .second : .first, duty: .world), for: payloads, now: now, context: context, into: &outputs)
    }

    /// Does what a route says, now or with the next batch.
    mutating func take(_ route: ChunkRoute, for payloads: [Payload], now: Instant, context: NodeContext, into outputs: inout [Output]) {
        // What came together has waited already.
        if payloads.count == 1, !payloads[0].isBulky {
            let isGathered = if case .span = route.duty { !route.isRepair && gathers(now: now) } else { false }
            if batches.hold(payloads[0], for: route, isGathered: isGathered, now: now) {
                return sendBatches(now: now, context: context, into: &outputs)
            }
        }
        carryOut(route, for: payloads, now: now, context: context, into: &outputs)
    }

    /// Whether all gateways of this region hand a span to the same member, so that their chunks go on together. Otherwise each has a member
    /// of its own for it, which spreads the work, and brings every member two messages for each write in the cluster.
    @inline(__always)
    func gathers(now: Instant) -> Bool { map.local.count > 2 * configuration.fanout * configuration.fanout && flow.isDense(now: now) }

    mutating func sendBatches(now: Instant, context: NodeContext, into outputs: inout [Output]) {
        for (route, payloads) in batches.take(now: now, isUrgent: hasLeft) {
            carryOut(route, for: payloads, now: now, context: context, into: &outputs)
        }
        if let deadline = batches.deadline { wake(at: deadline, into: &outputs) }
    }

    private mutating func carryOut(
        _ route: ChunkRoute, for payloads: [Payload], now: Instant, context: NodeContext, into outputs: inout [Output]
    ) {
        refreshMap(context)
        for parcel in parcels(of: payloads) {
            switch route.duty {
            case .none: return
            case .span(let span): cover(span, with: parcel, route, now: now, context: context, into: &outputs)
            case .region(home): cover(ChunkRoute.Span(), with: parcel, route, now: now, context: context, into: &outputs)
            case .region: hand(parcel, route, now: now, context: context, into: &outputs)
            case .world:
                for region in map.regions where region.name != home {
                    hand(parcel, route.with(.region(region.name)), now: now, context: context, into: &outputs)
                }
                // Only an origin has the world of the first tree.
                if route.tree == .first, hasSecondTree {
                    hand(parcel, ChunkRoute(tree: .second, duty: .world), now: now, context: context, into: &outputs)
                }
                cover(ChunkRoute.Span(), with: parcel, route, now: now, context: context, into: &outputs)
            }
        }
    }

    /// While former builds are there, the ring is the second way.
    var hasSecondTree: Bool { configuration.trees > 1 && map.strangers == 0 }

    private mutating func parcels(of payloads: [Payload]) -> [Parcel] {
        var parcels: [Parcel] = []
        for payload in payloads where payload.hops < configuration.hopLimit {
            let isFull = parcels.last.map { $0.body.count + payload.bytes.count > configuration.messageBytes } ?? true
            if isFull || chaos.point(.messageSplit) { parcels.append(Parcel(body: ByteWriter(capacity: payload.bytes.count + 1))) }
            if payload.isBulky { parcels[parcels.count - 1].isBulky = true }
            parcels[parcels.count - 1].chunks.append(payload.id)
            parcels[parcels.count - 1].body.writeVarint(payload.hops + 1)
            parcels[parcels.count - 1].body.write(contentsOf: payload.bytes)
        }
        return parcels
    }

    private func message(_ parcel: Parcel, _ route: ChunkRoute, ticket: Ticket? = nil) -> [UInt8] {
        var writer = envelope.writer(capacity: RoutedHead.bytes + parcel.body.count)
        writer.write(RoutedHead(route: route, ticket: ticket, count: parcel.chunks.count), chunks: parcel.body.bytes)
        return writer.bytes
    }

    // MARK: Within the region

    /// Brings chunks to every member of a span. Where it is cut does not depend on who cuts it, so that duties of all origins are equal and
    /// travel together.
    private mutating func cover(
        _ span: ChunkRoute.Span, with parcel: Parcel, _ route: ChunkRoute, now: Instant, context: NodeContext, into outputs: inout [Output]
    ) {
        let members = context.members
        let indices = map.indices(in: span, of: members)
        guard indices.count > 2 * configuration.fanout else {
            // Every leaf gets the same bytes: one array, shared.
            let bytes = message(parcel, route.with(.none))
            for index in indices where index != map.ownIndex && !chaos.point(.pushSkipped) {
                send(bytes, to: members[map.local[index]].record.address, into: &outputs)
            }
            return
        }
        let parts = min(configuration.fanout, (indices.count - 1) / configuration.fanout + 1)
        let isGathered = span == ChunkRoute.Span() && !parcel.isBulky && !route.isRepair && gathers(now: now)
        var own: ChunkRoute.Span?
        for part in 0..<parts {
            let (start, end) = (indices.lowerBound + indices.count * part / parts, indices.lowerBound + indices.count * (part + 1) / parts)
            let piece = ChunkRoute.Span(
                start: part == 0 ? span.start : members[map.local[start]].record.actor,
                end: part == parts - 1 ? span.end : members[map.local[end]].record.actor)
            if (start..<end).contains(map.ownIndex), !isGathered {
                own = piece
            } else {
                hand(parcel, route.with(.span(piece)), isGathered: isGathered, now: now, context: context, into: &outputs)
            }
        }
        if let own { cover(own, with: parcel, route, now: now, context: context, into: &outputs) }
    }

    // MARK: Handing over

    /// Gives a duty to the best member for it that has not been `tried`.
    private mutating func hand(
        _ parcel: Parcel, _ route: ChunkRoute, after former: Handovers.Handover? = nil, isGathered: Bool = false, now: Instant,
        context: NodeContext, into outputs: inout [Output]
    ) {
        let tried = former.map { $0.tried + [$0.member] } ?? []
        let mayDetour = former?.mayDetour ?? !route.isRepair
        guard tried.count <= configuration.graftAttempts,
            let place = bearer(of: route, except: tried, mayDetour: mayDetour, isGathered: isGathered, now: now, members: context.members)
        else {
            if former != nil { outputs.append(.measure(.leftToSync(chunks: parcel.chunks.count))) }
            return
        }
        let member = context.members[place].record
        let region = context.traits(at: place).region
        let isCold = region == home || !contacts.isWarm(member)
        let usual = handovers.patience(with: region, isCold: isCold) ?? configuration.graftTimeout * 2
        // When several in a row are late, all may be busy.
        let patience = usual * (1 << min(tried.count, 4)) + Self.timePerByte * parcel.body.count
        let handover = Handovers.Handover(
            ticket: handovers.ticket(now: now), member: member.actor, route: route, chunks: parcel.chunks, tried: tried,
            mayDetour: mayDetour, isBulky: parcel.isBulky, patience: patience, deadline: now + patience)
        if handovers.add(handover) {
            wake(at: handover.deadline, into: &outputs)
        } else {
            outputs.append(.measure(.dropped(.missingChunks)))
        }
        if chaos.point(.pushSkipped) { return }
        send(message(parcel, route, ticket: Ticket(address: address, number: handover.ticket)), to: member.address, into: &outputs)
    }

    /// Asks for nothing but a receipt.
    mutating func greet(_ member: MemberRecord, now: Instant, into outputs: inout [Output]) {
        let ticket = Ticket(address: address, number: handovers.ticket(now: now))
        send(message(Parcel(), ChunkRoute(tree: .first, duty: .none), ticket: ticket), to: member.address, into: &outputs)
    }

    /// Hands what was not answered in time to others.
    mutating func handOverAgain(now: Instant, context: NodeContext, into outputs: inout [Output]) {
        for late in handovers.overdue(now: now) {
            refreshMap(context)
            let route = ChunkRoute(tree: late.route.tree, duty: late.route.duty, isRepair: true)
            let payloads = late.chunks.compactMap { cache.payload($0) }
            for parcel in parcels(of: payloads) { hand(parcel, route, after: late, now: now, context: context, into: &outputs) }
        }
    }

    private func bearer(
        of route: ChunkRoute, except tried: [ActorID], mayDetour: Bool, isGathered: Bool, now: Instant, members: MemberTable
    )
        -> MemberTable.Place?
    {
        var choice = Choice(tried: tried, handovers: handovers, members: members, now: now)
        switch route.duty {
        case .none: return nil
        case .span(let span):
            let indices = map.indices(in: span, of: members)
            // Unless they gather, every sender begins elsewhere, and always at the same member.
            let start = isGathered ? 0 : Int(mixed(actor.high ^ actor.low) >> 32)
            for isSuited in [true, false] {
                for step in 0..<indices.count {
                    let index = indices.lowerBound + (start + step) % indices.count
                    guard index != map.ownIndex, (ChunkRoute.Tree(of: members[map.local[index]].record.actor) == route.tree) == isSuited
                    else {
                        continue
                    }
                    if choice.accepts(map.local[index]) { return map.local[index] }
                }
            }
        case .region(let name):
            // After two of its gateways it may be the way there that is cut.
            if let region = map.region(name), tried.count < 2 || !mayDetour, let gateway = choice.gateway(of: region, in: route.tree) {
                return gateway
            }
            if mayDetour, !tried.isEmpty, let neighbour = neighbour(&choice, except: name) { return neighbour }
        case .world: if let neighbour = neighbour(&choice, except: nil) { return neighbour }
        }
        return choice.doubtful
    }

    /// A member of this node's region, or else of the nearest one.
    private func neighbour(_ choice: inout Choice, except avoided: UInt64?) -> MemberTable.Place? {
        if let region = map.region(home), let near = choice.gateway(of: region, in: .second) { return near }
        var nearest: (roundTrip: Duration, place: MemberTable.Place)?
        for region in map.regions where region.name != avoided {
            let roundTrip = handovers.roundTrip(to: region.name) ?? .seconds(3_600)
            guard nearest.map({ roundTrip < $0.roundTrip }) ?? true, let place = choice.gateway(of: region, in: .second) else { continue }
            nearest = (roundTrip, place)
        }
        return nearest?.place
    }

    /// Looks for a member that will answer.
    private struct Choice {
        let tried: [ActorID]
        let handovers: Handovers
        let members: MemberTable
        let now: Instant
        /// The first one that was passed over as silent or suspected: better than nobody.
        var doubtful: MemberTable.Place?

        mutating func accepts(_ place: MemberTable.Place) -> Bool {
            let entry = members[place]
            if tried.contains(entry.record.actor) { return false }
            if entry.state == .alive, !handovers.isSilent(entry.record.actor, now: now) { return true }
            if doubtful == nil { doubtful = place }
            return false
        }

        mutating func gateway(of region: RegionMap.Region, in tree: ChunkRoute.Tree) -> MemberTable.Place? {
            for rank in RegionMap.Region.ranks {
                if let place = region.gateway(rank, in: tree), accepts(place) { return place }
            }
            return nil
        }
    }
}
