import PatinaProtocol

/// Follows whether all live nodes get to know everything that any of them knew at one moment.
package struct GoalTracker {
    package let begun: Instant
    /// The union of what the live nodes knew, by actor in ascending order.
    private var target: [(actor: ActorID, versions: IntervalSet)]
    /// For each node how many entries of the target it is known to cover. What is known stays known, so a look goes on where the
    /// last one ended.
    private var covered: [Int]

    /// - Parameter ledgers: those of the live nodes.
    package init(begun: Instant, nodes: Int, ledgers: [VersionLedger]) {
        self.begun = begun
        covered = Array(repeating: 0, count: nodes)
        var union: [ActorID: IntervalSet] = [:]
        // Nearly all that a ledger has are the versions from 1 on; as sets they would cost memory of their own, n² times.
        var contiguous: [ActorID: UInt64] = [:]
        var seen: Set<Fingerprint> = []
        for ledger in ledgers where seen.insert(ledger.fingerprint).inserted {
            for (position, actor) in ledger.actors.enumerated() {
                let entry = ledger.entry(at: position)
                if entry.contiguous > contiguous[actor] ?? 0 { contiguous[actor] = entry.contiguous }
                if !entry.beyond.isEmpty { union[actor, default: IntervalSet()].insert(entry.beyond) }
            }
        }
        for actor in contiguous.keys.sorted() { union[actor, default: IntervalSet()].insert(1...(contiguous[actor] ?? 1)) }
        target = union.keys.sorted().map { ($0, union[$0] ?? IntervalSet()) }
    }

    /// Nobody is asked for these versions any more.
    mutating func withdraw(_ versions: IntervalSet, of actor: ActorID) {
        for index in target.indices where target[index].actor == actor { target[index].versions.remove(versions) }
    }

    /// What the node still lacks; nil when it has everything.
    ///
    /// - Parameter name: what people call a writer.
    package mutating func missing(at node: Int, _ ledger: VersionLedger, name: (ActorID) -> String = { "\($0)" }) -> String? {
        while covered[node] < target.count {
            let (actor, versions) = target[covered[node]]
            let entry = ledger[actor] ?? VersionLedger.Entry()
            guard versions.ranges.allSatisfy({ entry.incomplete(in: $0).isEmpty }) else {
                return "\(versions.subtracting(entry.complete)) of \(name(actor))"
            }
            covered[node] += 1
        }
        return nil
    }
}
