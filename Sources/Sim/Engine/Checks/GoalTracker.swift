import PatinaProtocol

/// Tracks whether every live node has received all versions that any live node had at a given moment.
package struct GoalTracker {
    package let begun: Instant
    /// The union of the live nodes' versions, sorted by actor.
    private var target: [(actor: ActorID, versions: IntervalSet)]
    /// For each node, the number of target entries that it has. Nodes never lose versions, so each evaluation resumes from here.
    private var covered: [Int]

    /// - Parameter ledgers: the ledgers of the live nodes.
    package init(begun: Instant, nodes: Int, ledgers: [VersionLedger]) {
        self.begun = begun
        covered = Array(repeating: 0, count: nodes)
        var union: [ActorID: IntervalSet] = [:]
        // Most entries are one range from version 1. Building a set for each would allocate n² times.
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

    /// Stops requiring these versions.
    mutating func withdraw(_ versions: IntervalSet, of actor: ActorID) {
        for index in target.indices where target[index].actor == actor { target[index].versions.remove(versions) }
    }

    /// Describes versions that the node still lacks, or returns nil if it has all of them.
    ///
    /// - Parameter name: formats an actor for the message.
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
