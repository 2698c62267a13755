/// The latest health report that a node has for one member, with the member's identity and membership state.
package struct MemberHealth: Hashable, Sendable {
    /// The member's identity, host and region at the time of the report.
    package var record: MemberRecord
    package var host: String?
    package var region: String?
    package var health: NodeHealth
    package var publishedAt: Instant
    /// Whether the member is down or has left, and since when; nil if it is present. This is also known for members that departed before
    /// this node joined.
    package var departure: Departure?
    /// The member's response to a lag request within the last two minutes.
    package var lags: [ArrivalLag]
    /// The host, the region, the keys, and whether the member is ephemeral.
    package var attributes: MemberAttributes { MemberAttributes(host: host, region: region).with(identityOf: identity) }
    var identity = MemberAttributes()

    package struct Departure: Hashable, Sendable {
        package var state: Member.State
        package var since: Instant
    }
}

extension NodeCommand {
    /// Updates this node's health report. Send it every few seconds; the node decides when to gossip it.
    package static func report(_ health: NodeHealth, lags: [ArrivalLag] = []) -> NodeCommand {
        var writer = ByteWriter()
        health.write(to: &writer)
        writer.write(lags: lags)
        return .reportHealth(writer.bytes)
    }
}

/// Connects `HealthGossip` to the node. A node without `MemberFeatures.healthReports` takes no part, like an older release.
extension Node {
    /// In ascending order of actor, including the report that this node last gossiped. O(n).
    package var memberHealth: [MemberHealth] { healthGossip?.entries.keys.compactMap { health(of: $0) } ?? [] }

    package var evidenceChanges: EvidenceChanges? { healthGossip?.evidenceChanges }

    /// Injects a mutant of the simulator.
    package mutating func ignoreRelayedEvidence() { healthGossip?.ignoresRelayedEvidence = true }

    /// When the member's instances began to go unchecked, if a peer has told that. The distant past if it has said that its stop is not a
    /// restart. Unlike its other evidence, this holds while it is absent.
    package func stopTime(of member: MemberRecord) -> Instant? {
        guard let entry = healthGossip?.entries[member.actor], entry.stamp.generation >= member.generation else { return nil }
        return entry.report.health.checks?.leaves == true ? Instant(nanoseconds: .min / 2) : entry.leftAt
    }

    /// Nil if there is no report, it comes from a run that has been replaced by a newer one, or the member has been forgotten.
    package func health(of actor: ActorID) -> MemberHealth? {
        guard let entry = healthGossip?.entries[actor] else { return nil }
        let member = membership.members.place(of: actor).map { membership.members[$0] }
        if let member, actor != configuration.actor, member.record.generation > entry.stamp.generation { return nil }
        if member?.state.isPresent != true {
            let removal = membership.removals.removal(ofAbsent: actor, generation: entry.stamp.generation)
            if removal != nil || removalState.retired.contains(actor) || removalState.hasStopped { return nil }
        }
        var departure: MemberHealth.Departure?
        switch entry.standing {
        case .present: break
        case .unknown: if member == nil { return nil }
        case .gone(let state, let since): if member?.state.isPresent != true { departure = .init(state: state, since: since) }
        }
        let report = entry.report
        var health = report.health
        if actor != configuration.actor { health.checks = entry.checks }
        return MemberHealth(
            record: MemberRecord(actor: actor, address: report.address, generation: entry.stamp.generation),
            host: report.host.isEmpty ? nil : report.host, region: report.region.isEmpty ? nil : report.region, health: health,
            publishedAt: entry.publishedAt, departure: departure, lags: healthGossip?.survey.answers[actor]?.lags ?? [],
            identity: report.attributes)
    }

    /// The departed members that are known only from their health reports, including those that are no longer listed. O(n).
    package var reportedDepartures: [(record: MemberRecord, attributes: MemberAttributes)] {
        guard let entries = healthGossip?.entries else { return [] }
        return zip(entries.keys, entries.values).compactMap { actor, entry in
            guard case .gone = entry.standing, membership.members.place(of: actor) == nil else { return nil }
            let report = entry.report
            return (
                MemberRecord(actor: actor, address: report.address, generation: entry.stamp.generation),
                MemberAttributes(host: report.host, region: report.region).with(identityOf: report.attributes)
            )
        }
    }

    /// The time of the last lag request if some members have not responded; otherwise nil.
    package var awaitsLagsSince: Instant? { healthGossip?.survey.awaited.isEmpty == false ? healthGossip?.survey.lastRound : nil }

    /// Nil while the node is not a running member of the cluster.
    private var healthContext: HealthContext? {
        guard healthGossip != nil, membership.phase == .running else { return nil }
        return HealthContext(
            own: membership.identity, members: membership.members, traits: membership.attributes.traits,
            goneSince: membership.times.goneSince, removals: membership.removals)
    }

    mutating func report(_ bytes: [UInt8], now: Instant, into effects: inout Effects) {
        var reader = ByteReader(bytes)
        guard let context = healthContext, let health = try? NodeHealth(from: &reader), let lags = try? reader.readLags()
        else { return }
        healthGossip?.survey.own = lags
        healthGossip?.submit(health, now: now, context: context, into: &effects)
    }

    mutating func askForLags(now: Instant, into effects: inout Effects) {
        if let context = healthContext { healthGossip?.askForLags(now: now, context: context, into: &effects) }
    }

    mutating func sendLastHealthReport(now: Instant, into effects: inout Effects) {
        if let context = healthContext { healthGossip?.sendLastReport(now: now, context: context, into: &effects) }
    }

    mutating func gossipHealth(now: Instant, into effects: inout Effects) {
        guard let context = healthContext else { return healthGossip?.dropUpdates() ?? () }
        healthGossip?.sendTimerFired(now: now, context: context, into: &effects)
    }

    /// - Parameter reader: positioned after the envelope.
    mutating func receiveHealth(_ reader: ByteReader, from sender: Address, isDatagram: Bool, now: Instant, into effects: inout Effects) {
        effects.append(.measure(.received(.membership, bytes: Envelope.overhead + reader.remaining)))
        guard let context = healthContext else { return }
        do throws(MalformedInput) {
            let message = try HealthMessage(from: reader)
            let known = healthGossip?.entries.count
            healthGossip?.receive(message, by: isDatagram ? .datagram : .message, now: now, context: context, into: &effects)
            if healthGossip?.entries.count != known { removalState.requestReview(at: now) }
        } catch {
            effects.append(.notify(.malformed(from: sender, reason: "a health message: \(error)")))
        }
    }
}
