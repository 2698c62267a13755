/// What an agent says about the results of its health checks in the service tables. It travels in health reports, so it needs no disk.
package enum CheckEvidence: Hashable, Sendable {
    /// They are up to date wherever the agent's versions up to this one are applied. 0 needs no version.
    case current(version: UInt64)
    /// The agent has started with results that are too old, and is running those checks again.
    case verifying
    /// A check has got worse, and the agent cannot store that.
    case unpublished

    package var isCurrent: Bool { if case .current = self { true } else { false } }

    /// Two bits of the report's flags. 0 stands for no evidence.
    var code: UInt8 {
        switch self {
        case .current: 1
        case .verifying: 2
        case .unpublished: 3
        }
    }
}

extension MemberFeatures {
    /// The member's health reports have `CheckEvidence` as soon as it has loaded its registrations.
    package static let checkEvidence = MemberFeatures(rawValue: 1 << 24)
}

extension HealthGossip {
    /// The most members that a node asks at once, and about the most nodes that ask one member.
    private static let (questionLimit, askerLimit) = (8, 64)

    /// Asks members for their report while their checks are not known to be current. The tree would deliver it too, but not to a node that
    /// has just joined or whose connection broke, and services wait for it.
    mutating func askForEvidence(context: HealthContext, into effects: inout some EffectSink) {
        guard context.own.attributes.features.contains(.checkEvidence) else { return }
        var awaited: [MemberRecord] = []
        for place in context.peers {
            let member = context.members[place]
            guard member.record.actor != actor, context.traits[Int(member.attributes)].features.contains(.checkEvidence) else { continue }
            let entry = entries[member.record.actor].flatMap { $0.stamp.generation >= member.record.generation ? $0 : nil }
            if entry?.checks?.isCurrent != true { awaited.append(member.record) }
        }
        guard !awaited.isEmpty, random.below(context.members.count) < Self.askerLimit else { return }
        random.shuffle(&awaited)
        for member in awaited.prefix(Self.questionLimit) {
            send(.wants([member.actor]), to: member.address, context: context, into: &effects)
        }
    }
}
