/// Routes chunks around a cut between two regions (`Detours`).
extension Broadcast {
    /// Chunks that were written this long before a detour was found may not have reached its region.
    private static let detectionTime = Duration.seconds(2)

    /// Records that a member of another region has not acknowledged an assignment in time.
    mutating func missedAcknowledgement(from member: ActorID, now: Instant, context: NodeContext, into outputs: inout [Output]) {
        guard let place = context.members.place(of: member), let region = map.region(context.traits(at: place).region), region.name != home
        else { return }
        let gateways = region.gateways(in: .second)
        detours.missed(by: member, of: region.name, isAlone: gateways.count == 1)
        // The substitutes may be needed next, and no chunk should wait for their handshakes.
        for gateway in gateways.map({ context.members[$0].record }) {
            if contacts.add(gateway) { greet(gateway, now: now, into: &outputs) }
        }
    }

    /// The member that relays chunks to a region; nil if the region is reachable or no detour is known. It also sends the probes that are
    /// due, so an idle node sends none.
    mutating func detour(to name: UInt64, now: Instant, context: NodeContext, into outputs: inout [Output]) -> MemberTable.Place? {
        if detours.startRound(to: name, now: now), let region = map.region(name) {
            // The acknowledgement of this greeting ends the detour.
            if let gateway = probedGateway(of: region, needing: .routes, now: now, context: context) {
                greet(gateway, now: now, into: &outputs)
            }
            for relay in relaysToProbe(for: name, now: now, context: context) {
                send(DetourProbe(leg: .toRelay, origin: actor, relay: relay.actor, region: name), to: relay, into: &outputs)
            }
        }
        guard let relay = detours.relay(to: name), context.member(relay) != nil, !relays.isSilent(relay, now: now) else { return nil }
        return context.members.place(of: relay)
    }

    /// The current relay, or else a gateway of each reachable region. This node's own region counts, because the cut may affect only this
    /// node.
    private mutating func relaysToProbe(for name: UInt64, now: Instant, context: NodeContext) -> [MemberRecord] {
        if let relay = detours.relay(to: name).flatMap(context.member) { return [relay] }
        var regions = map.regions.filter { !detours.isUnreachable($0.name) }
        if regions.count > Detours.searchLimit { random.shuffle(&regions) }
        return regions.prefix(Detours.searchLimit).compactMap { probedGateway(of: $0, needing: .detours, now: now, context: context) }
    }

    /// A gateway that has a feature, preferably one that responds.
    private func probedGateway(of region: RegionMap.Region, needing feature: MemberFeatures, now: Instant, context: NodeContext)
        -> MemberRecord?
    {
        let able = region.gateways(in: .second).filter { context.traits(at: $0).features.contains(feature) }.map { context.members[$0] }
        return (able.first { $0.state == .alive && !relays.isSilent($0.record.actor, now: now) } ?? able.first)?.record
    }

    /// Sends a probe on its next leg, or records that it has returned.
    mutating func received(_ probe: DetourProbe, now: Instant, context: NodeContext, into outputs: inout [Output]) {
        refreshMap(context)
        var next = probe
        var receiver: MemberRecord?
        switch probe.leg {
        case .toRelay:
            next.leg = .toRegion
            if probe.relay == actor, let region = map.region(probe.region) {
                receiver = probedGateway(of: region, needing: .detours, now: now, context: context)
            }
        case .toRegion:
            next.leg = .backToRelay
            if probe.region == home { receiver = context.member(probe.relay) }
        case .backToRelay:
            next.leg = .backToOrigin
            if probe.relay == actor { receiver = context.member(probe.origin) }
        case .backToOrigin:
            guard probe.origin == actor, probe.relay != actor, detours.returned(from: probe.region, through: probe.relay) else { return }
            let recent = cache.names(since: now - Self.detectionTime, limit: limits.cachedChunks).filter { $0.actor == actor }
            let payloads = recent.compactMap { cache.payload($0) }.filter { !$0.isBulky }
            take(ChunkRoute(tree: .first, assignment: .region(probe.region)), for: payloads, now: now, context: context, into: &outputs)
        }
        if let receiver, receiver.actor != actor { send(next, to: receiver, into: &outputs) }
    }

    private func send(_ probe: DetourProbe, to member: MemberRecord, into outputs: inout [Output]) {
        var writer = envelope.writer(capacity: 48)
        writer.write(BroadcastRecord.Kind.detourProbe.rawValue)
        writer.writeRecord { probe.write(to: &$0) }
        send(writer.bytes, to: member.address, into: &outputs)
    }

    /// In a small cluster the origin pushes to every member and gets no acknowledgements. To notice a cut, it gives each region an empty
    /// assignment, at most once a second. Only a region that has a detour is assigned the chunks.
    mutating func watchRegions(sending payloads: [Payload], now: Instant, context: NodeContext, into outputs: inout [Output]) {
        let isDue = now >= nextRegionCheck
        guard isDue || !detours.isEmpty else { return }
        if isDue { nextRegionCheck = now + Detours.probePeriod }
        refreshMap(context)
        for region in map.regions where region.name != home {
            let route = ChunkRoute(tree: payloads.first?.isBulky == true ? .second : .first, assignment: .region(region.name))
            if detours.relay(to: region.name) != nil {
                take(route, for: payloads, now: now, context: context, into: &outputs)
            } else if isDue {
                check(route, now: now, context: context, into: &outputs)
            }
        }
    }
}
