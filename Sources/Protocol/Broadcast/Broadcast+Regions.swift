/// Broadcast along the regional trees (`docs/internals/broadcast.md`).
///
/// The origin sends a chunk directly to a gateway in every region, so the chunk crosses only one long-distance link. The gateway divides
/// its region's members into spans (ranges of actor IDs) and assigns each span to one of its members, which does the same. For the second,
/// redundant tree, the origin assigns the whole cluster to a neighbour. A member acknowledges each assignment. If no acknowledgement
/// arrives within about a round trip, the assignment goes to another member.
extension Broadcast {
    /// Chunks that travel in one message.
    private struct Parcel {
        var chunks: [ChunkID] = []
        /// The hop count and encoding of each chunk.
        var body = ByteWriter()
        var isBulky = false
    }

    /// The time that each byte adds to the acknowledgement timeout, assuming a link of at least 1 Mbit/s.
    private static let timePerByte = Duration.microseconds(8)

    /// Starts broadcasting this node's own chunks.
    mutating func originate(_ payloads: [Payload], now: Instant, context: NodeContext, into outputs: inout [Output]) {
        // Bulky chunks use only the second tree, so that later writes do not queue behind them on the links of the first.
        let isBulky = payloads.first?.isBulky == true
        take(ChunkRoute(tree: isBulky ? .second : .first, assignment: .world), for: payloads, now: now, context: context, into: &outputs)
    }

    /// Carries out a route's assignment, now or with the next batch.
    mutating func take(_ route: ChunkRoute, for payloads: [Payload], now: Instant, context: NodeContext, into outputs: inout [Output]) {
        // Chunks that arrived together have already been batched.
        if payloads.count == 1, !payloads[0].isBulky {
            let isGathered = if case .span = route.assignment { !route.isRepair && gathers(now: now) } else { false }
            if batches.hold(payloads[0], for: route, isGathered: isGathered, now: now) {
                return sendBatches(now: now, context: context, into: &outputs)
            }
        }
        carryOut(route, for: payloads, now: now, context: context, into: &outputs)
    }

    /// True if all gateways of this region assign a span to the same member, so that their chunks are batched there. Otherwise each gateway
    /// uses a different member, which spreads the work but sends every member two messages per write in the cluster.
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
            switch route.assignment {
            case .none: return
            case .span(let span): cover(span, with: parcel, route, now: now, context: context, into: &outputs)
            case .region(home): cover(ChunkRoute.Span(), with: parcel, route, now: now, context: context, into: &outputs)
            case .region: hand(parcel, route, now: now, context: context, into: &outputs)
            case .world:
                for region in map.regions where region.name != home {
                    hand(parcel, route.with(.region(region.name)), now: now, context: context, into: &outputs)
                }
                // In the first tree, only the origin is assigned the whole cluster.
                if route.tree == .first, hasSecondTree {
                    hand(parcel, ChunkRoute(tree: .second, assignment: .world), now: now, context: context, into: &outputs)
                }
                cover(ChunkRoute.Span(), with: parcel, route, now: now, context: context, into: &outputs)
            }
        }
    }

    /// While older releases are present, the ring tree is the second path instead.
    var hasSecondTree: Bool { configuration.trees > 1 && map.legacyMembers == 0 }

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

    /// Delivers chunks to every member of a span. All nodes divide a span at the same points, so assignments from different origins are
    /// equal and can be batched.
    private mutating func cover(
        _ span: ChunkRoute.Span, with parcel: Parcel, _ route: ChunkRoute, now: Instant, context: NodeContext, into outputs: inout [Output]
    ) {
        let members = context.members
        let indices = map.indices(in: span, of: members)
        guard indices.count > 2 * configuration.fanout else {
            // All leaves share one array of bytes.
            let bytes = message(parcel, route.with(.none))
            let offer = parcel.isBulky ? offer(parcel.chunks, as: .routed(route.with(.none))) : nil
            for index in indices where index != map.ownIndex && !chaos.point(.pushSkipped) {
                let pulls = offer != nil && context.traits(at: map.local[index]).features.contains(.offers)
                send(pulls ? offer ?? bytes : bytes, to: members[map.local[index]].record.address, into: &outputs)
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

    // MARK: Relay assignment

    /// Gives an assignment to the best member that has not been tried yet.
    private mutating func hand(
        _ parcel: Parcel, _ route: ChunkRoute, after previous: RelayAssignments.PendingRelay? = nil, isGathered: Bool = false, now: Instant,
        context: NodeContext, into outputs: inout [Output]
    ) {
        let tried = previous.map { $0.tried + [$0.member] } ?? []
        let mayDetour = previous?.mayDetour ?? !route.isRepair
        var (route, detour): (ChunkRoute, MemberTable.Place?) = (route, nil)
        if !detours.isEmpty, mayDetour, case .region(let name) = route.assignment {
            detour = self.detour(to: name, now: now, context: context, into: &outputs)
            // The relay of a repair takes no detour of its own, so no chunk travels in a circle.
            if detour != nil { route.isRepair = true }
        }
        guard tried.count <= configuration.graftAttempts,
            let place = detour
                ?? assignee(of: route, except: tried, mayDetour: mayDetour, isGathered: isGathered, now: now, members: context.members)
        else {
            if previous != nil, !parcel.chunks.isEmpty { outputs.append(.measure(.leftToSync(chunks: parcel.chunks.count))) }
            return
        }
        let member = context.members[place].record
        let region = context.traits(at: place).region
        let isCold = region == home || !contacts.isWarm(member)
        let usual = relays.timeout(with: region, isCold: isCold) ?? configuration.graftTimeout * 2
        // Back off exponentially: when several members in a row are late, all of them may be busy.
        let timeout = usual * (1 << min(tried.count, 4)) + Self.timePerByte * parcel.body.count
        let relay = RelayAssignments.PendingRelay(
            ticket: relays.ticket(now: now), member: member.actor, route: route, chunks: parcel.chunks, tried: tried,
            mayDetour: mayDetour, isBulky: parcel.isBulky, timeout: timeout, deadline: now + timeout)
        if relays.add(relay) {
            wake(at: relay.deadline, into: &outputs)
        } else {
            outputs.append(.measure(.dropped(.missingChunks)))
        }
        if chaos.point(.pushSkipped) { return }
        let ticket = Ticket(address: address, number: relay.ticket)
        let pulls = parcel.isBulky && context.traits(at: place).features.contains(.offers)
        let offer = pulls ? offer(parcel.chunks, as: .routed(route), ticket: ticket) : nil
        send(offer ?? message(parcel, route, ticket: ticket), to: member.address, into: &outputs)
        if !isCold, lossyLinks.isLossy(region, now: now) {
            sendCopy(of: parcel, route, to: place, now: now, context: context, into: &outputs)
        }
    }

    /// Repeats a small assignment in a datagram, which waits for no retransmission. The copy has no ticket, so it causes no second
    /// acknowledgement, and the loss of the original is still noticed.
    private mutating func sendCopy(
        of parcel: Parcel, _ route: ChunkRoute, to place: MemberTable.Place, now: Instant, context: NodeContext,
        into outputs: inout [Output]
    ) {
        let traits = context.traits(at: place)
        guard !route.isRepair, !parcel.isBulky, !parcel.chunks.isEmpty, parcel.body.count < limits.datagramBytes,
            traits.features.contains(.datagramCopies), !relays.isCongested(traits.region),
            relays.roundTrip(to: traits.region) ?? .zero >= LossyLinks.longRoundTrip
        else { return }
        let bytes = message(parcel, route)
        guard bytes.count <= limits.datagramBytes, lossyLinks.spend(bytes.count, now: now) else { return }
        outputs.append(.sendCopy(to: context.members[place].record.address, bytes: bytes))
        outputs.append(.measure(.sent(.broadcast, bytes: bytes.count)))
    }

    /// Sends an empty assignment, which only asks for an acknowledgement.
    mutating func greet(_ member: MemberRecord, now: Instant, into outputs: inout [Output]) {
        let ticket = Ticket(address: address, number: relays.ticket(now: now))
        send(message(Parcel(), ChunkRoute(tree: .first, assignment: .none), ticket: ticket), to: member.address, into: &outputs)
    }

    /// Gives an assignment without chunks, to learn whether its region is reachable.
    mutating func check(_ route: ChunkRoute, now: Instant, context: NodeContext, into outputs: inout [Output]) {
        hand(Parcel(), route, now: now, context: context, into: &outputs)
    }

    /// Gives the assignments that were not acknowledged in time to other members.
    mutating func reassignOverdue(now: Instant, context: NodeContext, into outputs: inout [Output]) {
        for late in relays.overdue(now: now) {
            refreshMap(context)
            let route = ChunkRoute(tree: late.route.tree, assignment: late.route.assignment, isRepair: true)
            if !late.isBulky {
                if sendsCopies { lossyLinks.missed(late.ticket) }
                missedAcknowledgement(from: late.member, now: now, context: context, into: &outputs)
            } else if case .region(let name) = route.assignment, late.tried.isEmpty, late.mayDetour, !detours.isUnreachable(name) {
                // A large chunk may be late just because its link is slow, so an empty assignment tests for a cut.
                check(route, now: now, context: context, into: &outputs)
            }
            if late.chunks.isEmpty { hand(Parcel(), route, after: late, now: now, context: context, into: &outputs) }
            let payloads = late.chunks.compactMap { cache.payload($0) }
            for parcel in parcels(of: payloads) { hand(parcel, route, after: late, now: now, context: context, into: &outputs) }
        }
    }

    private func assignee(
        of route: ChunkRoute, except tried: [ActorID], mayDetour: Bool, isGathered: Bool, now: Instant, members: MemberTable
    )
        -> MemberTable.Place?
    {
        var choice = Choice(tried: tried, relays: relays, members: members, now: now)
        switch route.assignment {
        case .none: return nil
        case .span(let span):
            let indices = map.indices(in: span, of: members)
            // Unless chunks are being gathered, each sender starts at its own fixed position.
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
            // After two gateways have failed, the path to the region may be broken, so try a detour.
            if let region = map.region(name), tried.count < 2 || !mayDetour, let gateway = gateway(of: region, in: route.tree, &choice) {
                return gateway
            }
            // Other members of this region are probably behind the same cut, so a third region comes first.
            if mayDetour, !tried.isEmpty, let relay = nearestGateway(&choice, except: name) ?? neighbour(&choice) { return relay }
        case .world: if let relay = neighbour(&choice) ?? nearestGateway(&choice, except: home) { return relay }
        }
        return choice.doubtful
    }

    /// If a tree's gateway does not respond, a connected substitute of the same tree comes before the other tree's gateway. Otherwise both
    /// trees would depend on one member.
    private func gateway(of region: RegionMap.Region, in tree: ChunkRoute.Tree, _ choice: inout Choice) -> MemberTable.Place? {
        if let usual = region.gateway(0, in: tree), choice.accepts(usual) { return usual }
        if let substitute = region.gateway(RegionMap.Region.sameTreeRank, in: tree), contacts.isWarm(choice.members[substitute].record),
            choice.accepts(substitute)
        {
            return substitute
        }
        return choice.gateway(of: region, in: tree)
    }

    /// A member of this node's region.
    private func neighbour(_ choice: inout Choice) -> MemberTable.Place? {
        guard let region = map.region(home) else { return nil }
        return choice.gateway(of: region, in: .second)
    }

    /// A gateway of the nearest other region that is reachable.
    private func nearestGateway(_ choice: inout Choice, except avoided: UInt64) -> MemberTable.Place? {
        var nearest: (roundTrip: Duration, place: MemberTable.Place)?
        for region in map.regions where region.name != avoided && region.name != home && !detours.isUnreachable(region.name) {
            let roundTrip = relays.roundTrip(to: region.name) ?? .seconds(3_600)
            guard nearest.map({ roundTrip < $0.roundTrip }) ?? true, let place = choice.gateway(of: region, in: .second) else { continue }
            nearest = (roundTrip, place)
        }
        return nearest?.place
    }

    /// Searches for a member that is likely to respond.
    private struct Choice {
        let tried: [ActorID]
        let relays: RelayAssignments
        let members: MemberTable
        let now: Instant
        /// The first member that was skipped as silent or suspect, as a last resort.
        var doubtful: MemberTable.Place?

        mutating func accepts(_ place: MemberTable.Place) -> Bool {
            let entry = members[place]
            if tried.contains(entry.record.actor) { return false }
            if entry.state == .alive, !relays.isSilent(entry.record.actor, now: now) { return true }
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
