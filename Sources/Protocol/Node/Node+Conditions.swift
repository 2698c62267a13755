/// The latest health report that a node has for one member, with the member's identity and membership state.
package struct KnownCondition: Hashable, Sendable {
    /// The member's identity, host and region at the time of the report.
    package var record: MemberRecord
    package var host: String?
    package var region: String?
    package var condition: MemberCondition
    package var said: Instant
    /// Whether the member is down or has left, and since when; nil if it is present. This is also known for members that departed before
    /// this node joined.
    package var departure: Departure?
    /// What it has answered to `NodeCommand.requestLags` within the last two minutes.
    package var lags: [ArrivalLag]

    package struct Departure: Hashable, Sendable {
        package var state: Member.State
        package var since: Instant
    }
}

extension NodeCommand {
    /// Updates this node's health report. Send it every few seconds; the node decides when to gossip it.
    package static func report(_ condition: MemberCondition, lags: [ArrivalLag] = []) -> NodeCommand {
        var writer = ByteWriter()
        condition.write(to: &writer)
        writer.write(lags: lags)
        return .reportHealth(writer.bytes)
    }
}

/// Connects `HealthGossip` to the node. A node without `MemberFeatures.healthReports` takes no part, like an older release.
extension Node {
    /// In ascending order of actor, including the report that this node last gossiped. O(n).
    package var knownConditions: [KnownCondition] { conditions?.entries.keys.compactMap { condition(of: $0) } ?? [] }

    /// Nil if there is no report, or it comes from a run that has been replaced by a newer one.
    package func condition(of actor: ActorID) -> KnownCondition? {
        guard let entry = conditions?.entries[actor] else { return nil }
        let member = membership.members.place(of: actor).map { membership.members[$0] }
        if let member, actor != configuration.actor, member.record.generation > entry.stamp.generation { return nil }
        var departure: KnownCondition.Departure?
        switch entry.standing {
        case .present: break
        case .strange: if member == nil { return nil }
        case .gone(let state, let since): if member?.state.isPresent != true { departure = .init(state: state, since: since) }
        }
        let words = entry.words
        return KnownCondition(
            record: MemberRecord(actor: actor, address: words.address, generation: entry.stamp.generation),
            host: words.host.isEmpty ? nil : words.host, region: words.region.isEmpty ? nil : words.region, condition: words.condition,
            said: entry.said, departure: departure, lags: conditions?.survey.answers[actor]?.lags ?? [])
    }

    /// The time of the last lag request if some members have not responded; otherwise nil.
    package var awaitsLagsSince: Instant? { conditions?.survey.awaited.isEmpty == false ? conditions?.survey.lastRound : nil }

    /// Nil while the node is not a running member of the cluster.
    private var conditionContext: ConditionContext? {
        guard conditions != nil, membership.phase == .running else { return nil }
        return ConditionContext(
            own: membership.identity, members: membership.members, traits: membership.attributes.traits, goneSince: membership.goneSince)
    }

    mutating func report(_ bytes: [UInt8], now: Instant, into effects: inout Effects) {
        var reader = ByteReader(bytes)
        guard let context = conditionContext, let condition = try? MemberCondition(from: &reader), let lags = try? reader.readLags()
        else { return }
        conditions?.survey.own = lags
        conditions?.beat(condition, now: now, context: context, into: &effects)
    }

    mutating func askForLags(now: Instant, into effects: inout Effects) {
        if let context = conditionContext { conditions?.askForLags(now: now, context: context, into: &effects) }
    }

    mutating func passOnConditions(now: Instant, into effects: inout Effects) {
        guard let context = conditionContext else { return conditions?.dropNews() ?? () }
        conditions?.newsIsDue(now: now, context: context, into: &effects)
    }

    /// - Parameter reader: positioned after the envelope.
    mutating func receiveConditions(_ reader: ByteReader, from sender: Address, now: Instant, into effects: inout Effects) {
        effects.append(.measure(.received(.membership, bytes: Envelope.overhead + reader.remaining)))
        guard let context = conditionContext else { return }
        do throws(MalformedInput) {
            let message = try ConditionMessage(from: reader)
            conditions?.receive(message, now: now, context: context, into: &effects)
        } catch {
            effects.append(.notify(.malformed(from: sender, reason: "a health message: \(error)")))
        }
    }
}
