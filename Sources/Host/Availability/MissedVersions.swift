import PatinaProtocol

/// Tells whether the versions that a member wrote during its absence have arrived.
///
/// Older gaps are ignored, because a writer skips numbers after a crash or a failed commit. `AbsentVersions` cannot tell the two kinds
/// apart here: it assumes that a gap which a peer shares was skipped, but all hosts on one side of a partition share their gaps.
struct MissedVersions {
    /// The highest version that this node had of each member when its absence began. A forgotten member keeps its entry, as it does in the
    /// ledger, because it may return with the same rows.
    private var heads: [ActorID: UInt64] = [:]

    /// A member that is lost again before it was trusted keeps its first head.
    mutating func noteAbsence(of actor: ActorID, in ledger: VersionLedger) {
        if heads[actor] == nil { heads[actor] = ledger[actor]?.head }
    }

    mutating func forget(_ actor: ActorID) { heads[actor] = nil }

    /// Deferred versions count as arrived.
    func haveArrived(through version: UInt64, of actor: ActorID, life: MemberLife?, in ledger: VersionLedger) -> Bool {
        guard let head = heads[actor], head < version else { return true }
        var lacking = ledger.lacking(IntervalSet((head + 1)...version), of: actor)
        if let life, life.head < life.floor { lacking.remove((life.head + 1)...life.floor) }
        return lacking.isEmpty
    }
}
