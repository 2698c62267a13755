import PatinaProtocol

/// The check `gaps-well-formed`: the structure of a node's version ledger is valid.
///
/// For each actor, the complete ranges ascend, do not touch, and start at 1 or later. A partial version is not also complete, and its
/// received changes are a proper subset of the version, unless the store has all of them and has deferred the version. Whether the ledger
/// is true is checked by `bookkeeping-matches-rows`.
package enum GapShape {
    /// - Parameter stored: the ledger of the node's store, if it is available.
    package static func problem(_ ledger: VersionLedger, stored: VersionLedger? = nil) -> String? {
        for actor in ledger.actors {
            guard let entry = ledger[actor] else { return "\(actor) is listed and has no entry" }
            if let problem = problem(complete: entry.complete.ranges) { return "\(actor): \(problem)" }
            for (version, partial) in entry.partials {
                let ranges = partial.received.ranges
                if entry.isComplete(version) { return "\(actor): version \(version) is complete and partial" }
                let isOdd = ranges == [0...partial.lastSequence] && !hasAll(of: version, partial.lastSequence, stored?[actor])
                if ranges.isEmpty || isOdd || (ranges.last?.upperBound ?? 0) > partial.lastSequence {
                    return "\(actor): of the \(partial.lastSequence + 1) changes of version \(version) it has \(partial.received)"
                }
            }
        }
        return nil
    }

    /// True if the store has the whole version, either deferred for a missing table or column, or just merged.
    private static func hasAll(of version: UInt64, _ lastSequence: UInt64, _ entry: VersionLedger.Entry?) -> Bool {
        guard let entry else { return false }
        return entry.isComplete(version) || entry.partials[version]?.received.ranges == [0...lastSequence]
    }

    package static func problem(complete ranges: [ClosedRange<UInt64>]) -> String? {
        var end: UInt64?
        for range in ranges {
            if range.lowerBound == 0 { return "version 0 is complete" }
            if let end, range.lowerBound <= end + 1 { return "the range \(range) follows one that ends at \(end)" }
            end = range.upperBound
        }
        return nil
    }
}
