/// The first row that violates an SQL check. It distinguishes this failure from other failures of the same check.
struct Witness {
    /// The cells that must match, each as `column = value`.
    private let cells: [String]

    /// Nil if there is no row.
    ///
    /// - Parameter isWhole: if false, only the first column counts, because the others may be sums of everything written until the end.
    init?(rows: [[String]], isWhole: Bool) {
        guard let row = rows.first, !row.isEmpty else { return nil }
        cells = isWhole ? row : [row[0]]
    }

    /// For example `seat = 1, guests = 2`.
    var words: String { cells.joined(separator: ", ") }

    /// The first column and its value, for example `seat = 1`.
    var firstColumn: String { cells[0] }

    func isAmong(_ rows: [[String]]) -> Bool { rows.contains { $0.starts(with: cells) } }
}
