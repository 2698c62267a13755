/// What an agent says about the results of its health checks in the service tables. It travels in health reports, so it needs no disk.
package struct CheckEvidence: Hashable, Sendable {
    /// Two bits of the report's flags, in which 0 stands for no evidence.
    package enum State: UInt8, Sendable {
        /// They are up to date wherever the agent's versions up to `version` are applied.
        case current = 1
        /// The agent has started with results that are too old, and is running those checks again.
        case verifying
        /// A check has got worse, and the agent cannot store that.
        case unpublished
    }

    /// A stored change that has made an instance worse. A host applies it from memory while it cannot merge the version.
    package struct Setback: Hashable, Sendable {
        package var tag: UInt32
        package var version: UInt64

        package init(tag: UInt32, version: UInt64) { (self.tag, self.version) = (tag, version) }
    }

    /// The most `failures`, and the most `setbacks`, that fit into a report.
    package static let failureLimit = 32

    package var state: State
    /// 0 needs no version.
    package var version: UInt64 = 0
    /// The version is the latest change of health. Otherwise it is the last one of an earlier process, and may belong to any table.
    package var isChange = false
    /// The `tag` of each unstored failure, drain and deregistration, in ascending order. Empty if the agent cannot name them all.
    package var failures: [UInt32] = []
    /// The latest ones that still hold, oldest first.
    package var setbacks: [Setback] = []
    /// The agent's next stop is not a restart, so its instances drop out at once.
    package var leaves = false
    /// The agent has corrected the rows that it has found under its name.
    package var isSettled = false
    /// The member's incarnation when it published this. One that was declared down returns with a higher one.
    var incarnation: UInt64 = 0

    package init(_ state: State, version: UInt64 = 0) { (self.state, self.version) = (state, version) }

    package static func current(version: UInt64) -> CheckEvidence { CheckEvidence(.current, version: version) }
    package static let (verifying, unpublished) = (CheckEvidence(.verifying), CheckEvidence(.unpublished))

    package static func tag(ofCheck id: String, status: String) -> UInt32 { SchemaHealth.tag("\(status) \(id)") }

    package var isCurrent: Bool { state == .current }
    /// Nobody asks for this evidence, and no version carries it.
    var isUrgent: Bool { state == .unpublished || leaves || !failures.isEmpty }

    func write(to writer: inout ByteWriter) {
        writer.writeVarint(version)
        writer.writeRecord { fields in
            fields.writeVarint(incarnation)
            fields.write(UInt8((isChange ? 1 : 0) | (leaves ? 2 : 0) | (isSettled ? 4 : 0)))
            fields.writeList(failures.count > Self.failureLimit ? [] : failures) { $0.write($1) }
            writeSetbacks(to: &fields)
        }
    }

    func writeSetbacks(to writer: inout ByteWriter) {
        guard !setbacks.isEmpty else { return }
        writer.writeList(Array(setbacks.suffix(Self.failureLimit))) { list, setback in
            list.write(setback.tag)
            list.writeVarint(setback.version)
        }
    }

    /// Releases up to 0.6.0 write only the version, and only if the evidence is current.
    init(_ state: State, from reader: inout ByteReader) throws(MalformedInput) {
        self.state = state
        if state == .current || !reader.isAtEnd { version = try reader.readVarint() }
        guard !reader.isAtEnd else { return }
        var fields = try reader.readRecord()
        incarnation = try fields.readVarint()
        let flags = try fields.readByte()
        (isChange, leaves, isSettled) = (flags & 1 != 0, flags & 2 != 0, flags & 4 != 0)
        for _ in 0..<(try fields.readCount(limit: Self.failureLimit, of: "failed checks")) { failures.append(try fields.readUInt32()) }
        guard !fields.isAtEnd else { return }
        for _ in 0..<(try fields.readCount(limit: Self.failureLimit, of: "setbacks")) {
            setbacks.append(Setback(tag: try fields.readUInt32(), version: try fields.readVarint()))
        }
    }
}

extension MemberFeatures {
    /// The member's health reports have `CheckEvidence` as soon as it has loaded its registrations.
    package static let checkEvidence = MemberFeatures(rawValue: 1 << 24)
}

/// The members whose `CheckEvidence` has changed lately, so that a reader need not look at all of them.
package struct EvidenceChanges: Sendable {
    private static let limit = 64

    package private(set) var revision: UInt64 = 0
    private var recent: [ActorID] = []

    mutating func note(_ member: ActorID) {
        revision += 1
        if recent.count == Self.limit { recent.removeFirst() }
        recent.append(member)
    }

    /// Nil if it may be any member.
    package func members(since old: UInt64) -> [ActorID]? {
        old <= revision && revision - old <= recent.count ? recent.suffix(Int(revision - old)) : nil
    }
}

extension HealthGossip {
    /// The most members that a node asks at once, and about the most nodes that ask one member.
    private static let (questionLimit, askerLimit) = (8, 64)

    /// Asks for the reports of the members whose checks are not known to be current. The tree would deliver them too, but not to a node
    /// that has just joined or whose link is broken, and services wait for them. It asks those members, and one other peer.
    mutating func askForEvidence(context: HealthContext, into effects: inout some EffectSink) {
        guard context.own.attributes.features.contains(.checkEvidence) else { return }
        var (awaited, others): ([MemberRecord], [MemberRecord]) = ([], [])
        for place in context.peers where context.members[place].record.actor != actor {
            let member = context.members[place]
            let entry = entries[member.record.actor].flatMap { $0.stamp.generation >= member.record.generation ? $0 : nil }
            let isAwaited = context.traits[Int(member.attributes)].features.contains(.checkEvidence) && entry?.checks?.isCurrent != true
            if isAwaited { awaited.append(member.record) } else { others.append(member.record) }
        }
        guard !awaited.isEmpty, random.below(context.members.count) < Self.askerLimit else { return }
        random.shuffle(&awaited)
        let asked = awaited.prefix(Self.questionLimit)
        var questions = asked.map { (actors: [$0.actor], to: $0.address) }
        if let peer = random.element(of: others) { questions.append((asked.map(\.actor), peer.address)) }
        for (actors, address) in questions {
            for carrier in [Carrier.message, .datagram] { send(.wants(actors), to: address, by: carrier, context: context, into: &effects) }
        }
    }
}
