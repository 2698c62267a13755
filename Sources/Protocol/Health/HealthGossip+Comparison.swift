/// Anti-entropy for health reports. Two nodes exchange bucket checksums, then the report versions (`HealthStamp`) in the buckets that
/// differ, then the missing reports.
///
/// Neither keeps state between the steps. Anything that is lost, or does not fit in one response, is found by the next comparison.
extension HealthGossip {
    struct Comparison: Sendable {
        /// When this node last started a comparison, and when the next regular one is due.
        var last: Instant?
        var next = Instant.distantPast
        /// The number of further comparisons to run in quick succession.
        var hurried = 0
        /// A hash of the participating members at the last report.
        var peers: UInt64 = 0
        /// The remaining byte budget for responses in the second that ends at `until`.
        var allowance = (bytes: 0, until: Instant.distantPast)
    }

    static let comparisonPeriod = Duration.seconds(30)
    /// The number of comparisons that follow a membership change or a repair, and the minimum time between them.
    static let hurriedComparisons = 3
    static let hurriedPause = Duration.milliseconds(900)
    /// The maximum size of one response, and the budget for all responses in one second. Further requests in that second are dropped.
    static let answerBytes = 128 * 1_024
    /// A report that is older than this when a comparison delivers it was lost, not merely in flight.
    static let travelTime = Duration.seconds(10)
    /// A node that learns of more members than this at once has just joined, and its neighbours already know them.
    private static let bulk = 32
    private static let membersInBucket = 16

    mutating func compareIfDue(now: Instant, context: HealthContext, into effects: inout some EffectSink) {
        let others = context.peers.map { context.members[$0].record }.filter { $0.actor != actor }
        let peers = others.reduce(UInt64(0)) { $0 &+ mixed($1.actor.low ^ mixed($1.generation)) }
        // Updates get lost while the members disagree about the tree.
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

    /// The maximum number of stamps or actors in one message.
    private var stampLimit: Int { max(1, min(HealthMessage.itemLimit, (min(Self.answerBytes, limits.messageBytes) - 512) / 34)) }

    mutating func answer(
        sums theirs: [UInt32], of asker: Address, now: Instant, context: HealthContext, into effects: inout some EffectSink
    ) {
        let bits = theirs.count.trailingZeroBitCount
        let ours = sums(bits: bits)
        guard ours != theirs else { return }
        var differing = [[HealthMessage.Stamped]](repeating: [], count: ours.count)
        for (member, entry) in entries {
            let bucket = Self.bucket(of: member, bits: bits)
            if ours[bucket] != theirs[bucket] { differing[bucket].append(.init(actor: member, stamp: entry.stamp)) }
        }
        var (buckets, stamps): ([UInt8], [HealthMessage.Stamped]) = ([], [])
        let first = random.below(ours.count)
        for bucket in Array(first..<ours.count) + Array(0..<first) where ours[bucket] != theirs[bucket] && stamps.count < stampLimit {
            buckets.append(UInt8(bucket))
            stamps += differing[bucket].prefix(stampLimit - stamps.count)
        }
        answer(.stamps(bits: bits, buckets: buckets, stamps), to: asker, now: now, context: context, into: &effects)
    }

    mutating func answer(
        _ stamps: [HealthMessage.Stamped], in buckets: [UInt8], bits: Int, of peer: Address, now: Instant, context: HealthContext,
        into effects: inout some EffectSink
    ) {
        var theirs: [ActorID: HealthStamp] = [:]
        var wanted: [ActorID] = []
        for each in stamps {
            theirs[each.actor] = each.stamp
            if each.actor == actor {
                observeOwnStamp(each.stamp)
            } else if wanted.count < stampLimit, entries[each.actor].map({ $0.stamp < each.stamp }) ?? true {
                wanted.append(each.actor)
            }
        }
        if !wanted.isEmpty { answer(.wants(wanted), to: peer, now: now, context: context, into: &effects) }
        var isCovered = [Bool](repeating: false, count: 1 << bits)
        for bucket in buckets { isCovered[Int(bucket)] = true }
        var later: [ActorID] = []
        for (member, entry) in entries where isCovered[Self.bucket(of: member, bits: bits)] {
            if theirs[member].map({ $0 < entry.stamp }) ?? true { later.append(member) }
        }
        give(later, to: peer, now: now, context: context, into: &effects)
    }

    mutating func give(
        _ members: [ActorID], to peer: Address, by carrier: Carrier = .message, now: Instant, context: HealthContext,
        into effects: inout some EffectSink
    ) {
        if members.contains(actor) { refreshOwnReport(now: now, context: context) }
        var items: [HealthUpdate] = []
        var remaining = min(Self.answerBytes, limits.messageBytes) - HealthMessage.headBytes
        for member in members {
            guard let entry = entries[member] else { continue }
            // Otherwise two nodes could keep the report of an unknown member alive between them forever.
            if case .unknown = entry.standing { continue }
            let item = item(entry, of: member, now: now)
            guard item.size <= remaining else { break }
            remaining -= item.size
            items.append(item)
        }
        if !items.isEmpty { answer(.repairs(items), to: peer, by: carrier, now: now, context: context, into: &effects) }
    }

    mutating func repair(
        with items: [HealthUpdate], from peer: ActorID, now: Instant, context: HealthContext, into effects: inout some EffectSink
    ) {
        let isBulk = items.count(where: { entries[$0.actor] == nil }) > Self.bulk
        for item in items {
            // A report that the tree did not deliver here has not reached the neighbours beyond this node either, so forward it.
            let informant = isBulk && entries[item.actor] == nil ? nil : peer
            let isNew = learn(item, from: informant, now: now, context: context, into: &effects)
            if item.actor == peer { confirmChecks(of: peer, item.stamp) }
            if isNew, isBulk || item.age > Self.travelTime { comparison.hurried = Self.hurriedComparisons }
        }
    }

    mutating func answer(
        _ body: HealthMessage.Body, to peer: Address, by carrier: Carrier = .message, now: Instant, context: HealthContext,
        into effects: inout some EffectSink
    ) {
        if now >= comparison.allowance.until { comparison.allowance = (Self.answerBytes, now + .seconds(1)) }
        guard comparison.allowance.bytes > 0 else { return effects.measure(.dropped(.messageBytes)) }
        let bytes = send(body, to: peer, by: carrier, context: context, into: &effects)
        comparison.allowance.bytes -= bytes
    }
}
