extension Audit.Suspect {
    enum Verdict {
        /// Nobody differs any more.
        case same
        /// The row is right as it is here, as far as anybody can tell.
        case ours
        case theirs(AuditedRow)
        /// Nobody can tell.
        case open(AuditStatus.Finding.Cause)
    }

    func isAnswered(by member: ActorID) -> Bool {
        votes.contains { $0.voter == member } || doubts.contains { $0.voter == member }
    }

    /// The row that is right.
    ///
    /// Versions are evidence: all who vote know those of the row. So nothing is taken away because others lack it. A row is gone where
    /// somebody knows its deletion, or where nobody wrote it and few have it; a cell gives way to another one, never to none or to one that
    /// it has overwritten. Of whole rows the one counts that most have, and in a tie that of whoever wrote what differs.
    func verdict(own: ActorID) -> Verdict {
        // Where one member may have forgotten a deletion, another that knows nothing of the row may have joined after that.
        let isForgotten = row.isThere && doubts.contains { $0.reason == .forgotten }
        let all = [(voter: own, row: row)] + votes.filter { !isForgotten || $0.row.causalLength > 0 }
        guard all.contains(where: { $0.row.digest != row.digest }) else {
            if isForgotten { return .open(.forgotten) }
            return doubts.isEmpty ? .same : .ours
        }
        let written = all.filter { $0.row.isWritten }
        guard let length = written.map(\.row.causalLength).max() else {
            guard row.isThere else { return .ours }
            // What nobody wrote has no place anywhere. Where most have it, somebody has put it there for a reason.
            guard 2 * all.count(where: { $0.row.isThere }) <= all.count else { return .open(.differs) }
            return .theirs(AuditedRow(key: row.key, causalLength: 0, cells: [], sentinel: nil))
        }
        let newest = written.filter { $0.row.causalLength == length }
        guard length & 1 == 1 else { return row.isThere ? .theirs(newest[0].row) : .ours }
        let whole = newest.filter { one in !newest.contains { one.row.lacksCell(of: $0.row) } }
        guard let winner = Self.favourite(among: whole) else { return .open(.differs) }
        return winner.digest == row.digest ? .ours : .theirs(winner)
    }

    private static func favourite(among all: [(voter: ActorID, row: AuditedRow)]) -> AuditedRow? {
        var counts: [(row: AuditedRow, digest: UInt64, count: Int)] = []
        for each in all {
            let digest = each.row.digest
            if let index = counts.firstIndex(where: { $0.digest == digest }) {
                counts[index].count += 1
            } else {
                counts.append((each.row, digest, 1))
            }
        }
        let most = counts.reduce(0) { max($0, $1.count) }
        let leaders = counts.filter { $0.count == most }
        guard leaders.count > 1 else { return leaders.first?.row }
        guard let author = leaders[0].row.author(against: leaders[1].row) else { return nil }
        return all.first { $0.voter == author }?.row
    }
}

extension AuditedRow {
    /// Some version made the row what it is, or deleted it. Otherwise somebody wrote it past the store, or nothing is known of it.
    fileprivate var isWritten: Bool { causalLength > 0 && (!isThere || !marks.isEmpty) }

    /// A cell stays until the row is deleted or a later one is written: who has none, or an earlier one, has lost it. Another number
    /// under the same mark proves nothing: one of the two clocks is spoilt.
    fileprivate func lacksCell(of other: AuditedRow) -> Bool {
        other.cells.contains { cell in
            !cells.contains { $0.column == cell.column && ($0.columnVersion >= cell.columnVersion || $0.mark == cell.mark) }
        }
    }
}

extension AuditedRow {
    /// Who wrote what tells this row from another one with the same key; nil when that is not one actor.
    func author(against other: AuditedRow) -> ActorID? {
        var author: ActorID?
        for cell in cells {
            guard let rival = other.cells.first(where: { $0.column == cell.column }), rival != cell else { continue }
            guard cell.mark.actor == rival.mark.actor, author ?? cell.mark.actor == cell.mark.actor else { return nil }
            author = cell.mark.actor
        }
        return author
    }
}
