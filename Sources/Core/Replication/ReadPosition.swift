/// What a node must have applied before a read: the value of the HTTP API's `after` parameter.
///
/// The text is a comma-separated list of `ACTOR:VERSION`, `ACTOR:FIRST-LAST` and `ACTOR:now`.
package struct ReadPosition: Hashable, Sendable, CustomStringConvertible {
    /// The maximum number of entries in a text.
    package static let entryLimit = 1_024
    /// The maximum number of ranges in the position of one transaction, so that several positions fit in a URL.
    package static let rangeLimit = 32

    package var versions = VersionSets()
    /// Those of `versions` that are named singly, as a client names its own write. The reader must show all their rows. A range asks for
    /// less, because the node that listed it may itself have updates that wait for their inserts.
    package var writes = VersionSets()
    /// The reader must also have everything that these nodes have when it asks them.
    package var nodes: [ActorID] = []

    package init() {}

    /// The position of a transaction without a version. Any applied version may be the reason why it changed nothing.
    ///
    /// - Parameter actor: the node that has the ledger. It stands for its versions if they are too many to list.
    package init(of ledger: VersionLedger, at actor: ActorID) {
        if ledger.actors.count <= Self.rangeLimit {
            versions = ledger.completeVersions
            if versions.values.reduce(0, { $0 + $1.ranges.count }) <= Self.rangeLimit { return }
        }
        (versions, nodes) = (VersionSets(), [actor])
    }

    package init?(_ text: String) {
        let entries = text.split(separator: ",", maxSplits: Self.entryLimit, omittingEmptySubsequences: false)
        guard entries.count <= Self.entryLimit else { return nil }
        for entry in entries {
            let halves = entry.split(separator: ":", omittingEmptySubsequences: false)
            guard halves.count == 2, let actor = ActorID(String(halves[0])) else { return nil }
            if halves[1] == "now" {
                if !nodes.contains(actor) { nodes.append(actor) }
                continue
            }
            let ends = halves[1].split(separator: "-", omittingEmptySubsequences: false)
            guard (1...2).contains(ends.count), let first = UInt64(ends[0]), let last = UInt64(ends[ends.count - 1]), first <= last else {
                return nil
            }
            // Versions start at 1, so version 0 needs no wait.
            if last > 0 { versions.insert(IntervalSet(max(first, 1)...last), of: actor) }
            if last > 0, ends.count == 1 { writes.insert(IntervalSet(last...last), of: actor) }
        }
    }

    package var isEmpty: Bool { versions.isEmpty && nodes.isEmpty }

    /// Never empty, so that it is always a valid parameter.
    package var description: String {
        var entries = nodes.map { "\($0.hexadecimal):now" }
        for (actor, set) in versions {
            entries += set.ranges.map { "\(actor.hexadecimal):\($0.lowerBound)-\($0.upperBound)" }
        }
        for (actor, set) in writes { entries += set.ranges.joined().map { "\(actor.hexadecimal):\($0)" } }
        return entries.isEmpty ? "\(ActorID(high: 0, low: 0).hexadecimal):0" : entries.joined(separator: ",")
    }
}
