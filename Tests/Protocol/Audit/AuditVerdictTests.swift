// Goal: the correct one of differing rows wins, and no row is lost unless it was deleted.
// Method: one suspect row, and what the peers report about it.

import Testing

@testable import PatinaCore
@testable import PatinaProtocol

@Suite struct AuditVerdictTests {
    private static let own = Sample.actor(1)

    private func row(_ value: Int64, by author: Int = 1, length: UInt64 = 1) -> AuditedRow {
        let mark = AuditedRow.Mark(actor: Sample.actor(author), version: 5, sequence: 0)
        let cell = AuditedRow.Cell(column: "v", columnVersion: 1, mark: mark, value: .integer(value))
        return AuditedRow(key: [1, 9, 1], causalLength: length, cells: [cell], sentinel: nil)
    }

    private func none(length: UInt64 = 0) -> AuditedRow { AuditedRow(key: [1, 9, 1], causalLength: length, cells: [], sentinel: nil) }

    /// The row that should be here in the end; nil when that cannot be decided.
    private func outcome(_ here: AuditedRow, _ others: AuditedRow...) -> AuditedRow? {
        var suspect = Audit.Suspect(table: "t", shape: 1, row: here)
        suspect.votes = others.enumerated().map { (Sample.actor($0.offset + 2), $0.element) }
        switch suspect.verdict(own: Self.own) {
        case .same, .ours: return here
        case .theirs(let row): return row
        case .open: return nil
        }
    }

    @Test("audit: of different values the majority's wins, regardless of the writer")
    func majority() {
        #expect(outcome(row(1), row(2), row(2)) == row(2))
        #expect(outcome(row(1), row(1), row(2)) == row(1))
        #expect(outcome(none(), row(2), row(2)) == row(2))
    }

    @Test("audit: nothing is taken away because most others lack it; a deletion that one of them knows does it")
    func lacking() {
        #expect(outcome(row(1), none(), none(), none()) == row(1))
        #expect(outcome(none(), none(), none(), row(1)) == row(1))
        #expect(outcome(row(1), row(1), row(1), none(length: 2)) == none(length: 2))
        #expect(outcome(row(1, length: 3), none(length: 2), none(length: 2)) == row(1, length: 3))
        var wide = row(1)
        wide.cells.append(AuditedRow.Cell(column: "w", columnVersion: 1, mark: wide.cells[0].mark, value: .integer(7)))
        #expect(outcome(wide, row(1), row(1), row(1)) == wide)
        #expect(outcome(row(1), row(1), row(1), wide) == wide)
    }

    @Test("audit: a cell does not give way to one that it has overwritten, however many have that")
    func overwritten() {
        var later = row(2)
        later.cells[0].columnVersion = 2
        // Under the same mark, the clock was corrupted.
        #expect(outcome(later, row(1), row(1), row(1)) == row(1))
        later.cells[0].mark.version = 6
        #expect(outcome(later, row(1), row(1), row(1)) == later)
        #expect(outcome(row(1), row(1), row(1), later) == later)
    }

    @Test("audit: who cannot know has no vote, and a row of which only such are left is kept")
    func abstentions() {
        func verdict(_ here: AuditedRow, _ others: [AuditedRow], _ abstentions: [AuditUncertainty]) -> String {
            var suspect = Audit.Suspect(table: "t", shape: 1, row: here)
            suspect.votes = others.enumerated().map { (Sample.actor($0.offset + 2), $0.element) }
            suspect.abstentions = abstentions.enumerated().map { (Sample.actor($0.offset + 9), $0.element) }
            return "\(suspect.verdict(own: Self.own))"
        }
        #expect(verdict(row(1), [], [.dropped, .dropped]) == "ours")
        #expect(verdict(row(1), [row(1)], [.dropped, .dropped]) == "ours")
        #expect(verdict(row(1), [row(1)], [.forgotten]).hasPrefix("open"))
        #expect(verdict(row(1), [row(1)], []) == "same")
        // A member that knows nothing of the row may have joined after the deletion was forgotten. A tombstone is evidence.
        #expect(verdict(row(1), [none()], [.forgotten]).hasPrefix("open"))
        #expect(verdict(row(1), [none(length: 2)], [.forgotten]).hasPrefix("theirs"))
        #expect(verdict(row(1), [none()], []) == "ours")
    }

    @Test("audit: in a tie the author of the difference is right; without the author's vote there is no winner")
    func author() {
        #expect(outcome(row(1, by: 1), row(2, by: 1)) == row(1, by: 1))
        #expect(outcome(row(1, by: 2), row(2, by: 2)) == row(2, by: 2))
        #expect(outcome(row(1, by: 9), row(2, by: 9)) == nil)
    }

    @Test("audit: in a tie a row that is only missing comes back, and one that was deleted or never written goes")
    func missing() {
        #expect(outcome(none(), row(1, by: 1)) == row(1, by: 1))
        #expect(outcome(row(1, by: 2), none()) == row(1, by: 2))
        #expect(outcome(row(1), none(length: 2)) == none(length: 2))
        let ghost = AuditedRow(key: [1, 9, 1], causalLength: 1, cells: [], sentinel: nil)
        #expect(outcome(ghost, none()) == none())
        #expect(outcome(ghost, none(), none()) == none())
        #expect(outcome(ghost, ghost, none()) == nil, "what most have is not taken from them")
    }
}
