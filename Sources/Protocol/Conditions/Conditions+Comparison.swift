/// How two nodes find the conditions that one of them lacks: sums of buckets, the stamps in those that differ, the conditions.
///
/// Neither keeps anything between the steps. What is lost, or is more than one answer takes, is found by the next comparison.
extension Conditions {
    struct Comparison: Sendable {
        /// When this node began one last, and when the next is due though nothing seems amiss.
        var last: Instant?
        var next = Instant.zero
        /// So many more follow each other closely.
        var hurried = 0
        /// Stands for who took part at the last beat.
        var peers: UInt64 = 0
        /// Bytes that answers may still take in the second that ends then.
        var allowance = (bytes: 0, until: Instant.zero)
    }

    static let comparisonPeriod = Duration.seconds(30)
    /// Comparisons that follow a change of the members, or a repair, and the least time between them.
    static let hurriedComparisons = 3
    static let hurriedPause = Duration.milliseconds(900)
    /// Bytes of one answer. Once all answers of a second have so many, the rest of its questions get none.
    static let answerBytes = 128 * 1_024
    /// A condition that is older than this when a comparison brings it was not merely on its way.
    private static let travelTime = Duration.seconds(10)
    /// Who learns of more members at once has just come, and its neighbours know them.
    private static let bulk = 32
    private static let membersInBucket = 16

    mutating func compareIfDue(now: Instant, context: ConditionContext, into effects: inout some EffectSink) {
        let others = context.peers.map { context.members[$0].record }.filter { $0.actor != actor }
        let peers = others.reduce(UInt64(0)) { $0 &+ mixed($1.actor.low ^ mixed($1.generation)) }
        // News is lost while the members differ on the tree.
        if peers != comparison.peers { (comparison.peers, comparison.hurried) = (peers, Self.hurriedComparisons) }
        let isHurried = comparison.hurried > 0 && (comparison.last.map { now - $0 >= Self.hurriedPause } ?? true)
        guard isHurried || now >= comparison.next, let peer = random.element(of: others) else { return }
        comparison.hurried = max(0, comparison.hurried - 1)
        comparison.last = now
        comparison.next = now + random.duration(in: Self.comparisonPeriod * 4 / 5...Self.comparisonPeriod * 6 / 5)
        var bits = 0
        while bits < VersionLedger.bucketBits, Self.membersInBucket << bits < max(entries.count, others.count) { bits += 1 }
        send(.sums(sums(bits: bits)), to: peer.address, context: context, into: &effects)
    }

    private static func bucket(of actor: ActorID, bits: Int) -> Int { VersionLedger.bucket(of: actor) >> (VersionLedger.bucketBits - bits) }

    func sums(bits: Int) -> [UInt32] {
        var sums = [UInt32](repeating: 0, count: 1 << bits)
        for index in 0..<entries.count {
            let (actor, stamp) = (entries.keys[index], entries.values[index].stamp)
            let hash = mixed(mixed(mixed(mixed(actor.high) ^ actor.low) ^ stamp.generation) ^ stamp.serial)
            sums[Self.bucket(of: actor, bits: bits)] &+= UInt32(truncatingIfNeeded: hash)
        }
        return sums
    }

    /// Stamps or actors that one message takes.
    private var stampLimit: Int { max(1, min(ConditionMessage.itemLimit, (min(Self.answerBytes, limits.messageBytes) - 512) / 34)) }

    mutating func answer(
        sums theirs: [UInt32], of asker: Address, now: Instant, context: ConditionContext, into effects: inout some EffectSink
    ) {
        let bits = theirs.count.trailingZeroBitCount
        let ours = sums(bits: bits)
        guard ours != theirs else { return }
        var differing = [[ConditionMessage.Stamped]](repeating: [], count: ours.count)
        for (member, entry) in entries {
            let bucket = Self.bucket(of: member, bits: bits)
            if ours[bucket] != theirs[bucket] { differing[bucket].append(.init(actor: member, stamp: entry.stamp)) }
        }
        var (buckets, stamps): ([UInt8], [ConditionMessage.Stamped]) = ([], [])
        let first = random.below(ours.count)
        for bucket in Array(first..<ours.count) + Array(0..<first) where ours[bucket] != theirs[bucket] && stamps.count < stampLimit {
            buckets.append(UInt8(bucket))
            stamps += differing[bucket].prefix(stampLimit - stamps.count)
        }
        answer(.stamps(bits: bits, buckets: buckets, stamps), to: asker, now: now, context: context, into: &effects)
    }

    mutating func answer(
        _ stamps: [ConditionMessage.Stamped], in buckets: [UInt8], bits: Int, of peer: Address, now: Instant, context: ConditionContext,
        into effects: inout some EffectSink
    ) {
        var theirs: [ActorID: ConditionStamp] = [:]
        var wanted: [ActorID] = []
        for each in stamps {
            theirs[each.actor] = each.stamp
            if each.actor == actor {
                heardOfItself(each.stamp)
            } else if wanted.count < stampLimit, entries[each.actor].map({ $0.stamp < each.stamp }) ?? true {
                wanted.append(each.actor)
            }
        }
        if !wanted.isEmpty { answer(.wants(wanted), to: peer, now: now, context: context, into: &effects) }
        var isTold = [Bool](repeating: false, count: 1 << bits)
        for bucket in buckets { isTold[Int(bucket)] = true }
        var later: [ActorID] = []
        for (member, entry) in entries where isTold[Self.bucket(of: member, bits: bits)] {
            if theirs[member].map({ $0 < entry.stamp }) ?? true { later.append(member) }
        }
        give(later, to: peer, now: now, context: context, into: &effects)
    }

    mutating func give(_ members: [ActorID], to peer: Address, now: Instant, context: ConditionContext, into effects: inout some EffectSink)
    {
        var items: [ConditionItem] = []
        var room = min(Self.answerBytes, limits.messageBytes) - ConditionMessage.headBytes
        for member in members {
            guard let entry = entries[member] else { continue }
            // Otherwise two could keep alive between them somebody whom nobody knows.
            if case .strange = entry.standing { continue }
            let item = item(entry, of: member, now: now)
            guard item.size <= room else { break }
            room -= item.size
            items.append(item)
        }
        if !items.isEmpty { answer(.repairs(items), to: peer, now: now, context: context, into: &effects) }
    }

    mutating func repair(
        with items: [ConditionItem], from peer: ActorID, now: Instant, context: ConditionContext, into effects: inout some EffectSink
    ) {
        let isBulk = items.count(where: { entries[$0.actor] == nil }) > Self.bulk
        for item in items {
            // What the tree did not bring here, it has not brought to the neighbours behind this node either.
            let informant = isBulk && entries[item.actor] == nil ? nil : peer
            guard learn(item, from: informant, now: now, context: context, into: &effects) else { continue }
            if isBulk || item.age > Self.travelTime { comparison.hurried = Self.hurriedComparisons }
        }
    }

    mutating func answer(
        _ body: ConditionMessage.Body, to peer: Address, now: Instant, context: ConditionContext, into effects: inout some EffectSink
    ) {
        if now >= comparison.allowance.until { comparison.allowance = (Self.answerBytes, now + .seconds(1)) }
        guard comparison.allowance.bytes > 0 else { return effects.measure(.dropped(.messageBytes)) }
        let bytes = send(body, to: peer, context: context, into: &effects)
        comparison.allowance.bytes -= bytes
    }
}
