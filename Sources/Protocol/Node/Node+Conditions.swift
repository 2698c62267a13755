/// What a node knows of how a member is.
package struct KnownCondition: Hashable, Sendable {
    /// As they were when it said it.
    package var record: MemberRecord
    package var host: String?
    package var region: String?
    package var condition: MemberCondition
    package var said: Instant
    /// Down or left, and since when; nil for one that takes part. The node knows this also of members that died before it came.
    package var departure: Departure?
    /// What it has answered to `NodeCommand.requestLags` within the last two minutes.
    package var lags: [ArrivalLag]

    package struct Departure: Hashable, Sendable {
        package var state: Member.State
        package var since: Instant
    }
}

extension NodeCommand {
    /// Says how this node is. To be sent every few seconds: whether others hear of it is for the node to decide.
    package static func report(_ condition: MemberCondition, lags: [ArrivalLag] = []) -> NodeCommand {
        var writer = ByteWriter()
        condition.write(to: &writer)
        writer.write(lags: lags)
        return .reportHealth(writer.bytes)
    }
}

/// How the members are. A node whose configuration lacks `MemberFeatures.conditions` has no part in it, as if it were of a former build.
extension Node {
    /// In ascending order of actor, with what this node has told others of itself. O(n).
    package var knownConditions: [KnownCondition] { conditions?.entries.keys.compactMap { condition(of: $0) } ?? [] }

    /// Nil also for what a process has said whose place another one has taken.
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

    /// When members were asked for their lags of whom some have not answered; nil when all have.
    package var awaitsLagsSince: Instant? { conditions?.survey.awaited.isEmpty == false ? conditions?.survey.lastRound : nil }

    /// Nil while the node does not take part in the cluster.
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

    /// - Parameter reader: behind the envelope.
    mutating func receiveConditions(_ reader: ByteReader, from sender: Address, now: Instant, into effects: inout Effects) {
        effects.append(.measure(.received(.membership, bytes: Envelope.overhead + reader.remaining)))
        guard let context = conditionContext else { return }
        do throws(MalformedInput) {
            let message = try ConditionMessage(from: reader)
            conditions?.receive(message, now: now, context: context, into: &effects)
        } catch {
            effects.append(.notify(.malformed(from: sender, reason: "a message about conditions: \(error)")))
        }
    }
}
