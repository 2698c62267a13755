/// Evaluates the votes of other members on a row that differs in an audit.
extension Audit.Suspect {
    enum Verdict {
        /// All voters now agree with this node.
        case same
        /// The local row is right, as far as the votes show.
        case ours
        case theirs(AuditedRow)
        /// The votes are inconclusive.
        case open(AuditStatus.Finding.Cause)
    }

    func isAnswered(by member: ActorID) -> Bool {
        votes.contains { $0.voter == member } || abstentions.contains { $0.voter == member } || excused.contains(member)
    }

    /// Decides which row is right.
    ///
    /// Every voter has the versions that the local row consists of, so data is never removed merely because others lack it. A row is
    /// deleted only if some node has its deletion, or if no version wrote it and at most half of the nodes have it. A cell is replaced only
    /// by another cell, and never by one that it has overwritten. Among rows that lack no cell the majority wins, and in a tie the row of
    /// the actor that wrote the differing cells.
    ///
    /// - Parameter breaksTies: false if a vote is missing, which might decide a tie the other way.
    func verdict(own: ActorID, breaksTies: Bool = true) -> Verdict {
        // If one member may have removed the row's tombstone, another that does not know the row may have joined after that.
        let isForgotten = row.isThere && abstentions.contains { $0.reason == .forgotten }
        let all = [(voter: own, row: row)] + votes.filter { !isForgotten || $0.row.causalLength > 0 }
        guard all.contains(where: { $0.row.digest != row.digest }) else {
            if isForgotten { return .open(.forgotten) }
            return abstentions.isEmpty ? .same : .ours
        }
        let written = all.filter { $0.row.isWritten }
        guard let length = written.map(\.row.causalLength).max() else {
            guard row.isThere else { return .ours }
            // A row that no version wrote should not exist. But if most nodes have it, it was probably inserted deliberately.
            guard 2 * all.count(where: { $0.row.isThere }) + (breaksTies ? 0 : excused.count) <= all.count else { return .open(.differs) }
            return .theirs(AuditedRow(key: row.key, causalLength: 0, cells: [], sentinel: nil))
        }
        let newest = written.filter { $0.row.causalLength == length }
        guard length & 1 == 1 else { return row.isThere ? .theirs(newest[0].row) : .ours }
        let whole = newest.filter { one in !newest.contains { one.row.lacksCell(of: $0.row) } }
        guard let winner = Self.favourite(among: whole, breaksTies: breaksTies) else { return .open(.differs) }
        return winner.digest == row.digest ? .ours : .theirs(winner)
    }

    private static func favourite(among all: [(voter: ActorID, row: AuditedRow)], breaksTies: Bool) -> AuditedRow? {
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
        guard breaksTies, let author = leaders[0].row.author(against: leaders[1].row) else { return nil }
        return all.first { $0.voter == author }?.row
    }
}

extension AuditedRow {
    /// True if some version wrote or deleted the row. Otherwise it is unknown, or was written without going through the store.
    fileprivate var isWritten: Bool { causalLength > 0 && (!isThere || !marks.isEmpty) }

    /// A cell remains until its row is deleted or a later cell overwrites it, so a row without the cell, or with an earlier one, has lost
    /// it. A different column version under the same mark proves nothing: one of the two clocks is corrupted.
    fileprivate func lacksCell(of other: AuditedRow) -> Bool {
        other.cells.contains { cell in
            !cells.contains { $0.column === cell.column && ($0.columnVersion >= cell.columnVersion || $0.mark == cell.mark) }
        }
    }
}

extension AuditedRow {
    /// The actor that wrote all the cells in which this row differs from `other`; nil if there is no single such actor.
    func author(against other: AuditedRow) -> ActorID? {
        var author: ActorID?
        for cell in cells {
            guard let rival = other.cells.first(where: { $0.column === cell.column }), rival != cell else { continue }
            guard cell.mark.actor == rival.mark.actor, author ?? cell.mark.actor == cell.mark.actor else { return nil }
            author = cell.mark.actor
        }
        return author
    }
}
