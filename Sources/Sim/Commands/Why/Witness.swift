import PatinaSimMeasures

/// The first row that violates an SQL check. It distinguishes this failure from other failures of the same check.
struct Witness {
    /// The leading cells that identify the row.
    private let cells: [String]

    /// `seat = 1, guests = 2`
    var words: String { cells.joined(separator: ", ") }
    /// `seat = 1`
    var firstColumn: String { cells[0] }

    /// Returns nil if the failure has no offending row.
    ///
    /// - Parameter isWhole: if false, only the first column counts, because the others may be sums over everything written until the end.
    init?(_ evidence: FailureEvidence, isWhole: Bool) {
        guard let row = evidence.rows.first, !row.isEmpty else { return nil }
        cells = isWhole ? row : [row[0]]
    }

    func isShown(in evidence: FailureEvidence) -> Bool { evidence.rows.contains { $0.starts(with: cells) } }
}
