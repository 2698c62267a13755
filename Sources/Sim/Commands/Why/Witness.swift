/// The first row that a rule objects to: what tells this failure from others of the same check.
struct Witness {
    /// `seat = 1, guests = 2`
    let words: String
    /// `seat = 1`
    let firstColumn: String
    /// As an objection has it, with the signs around it.
    private let pattern: String

    /// Nil for an objection that shows no row.
    ///
    /// - Parameter isWhole: false: its first column alone counts, because the others may be sums of all that was written until the end.
    init?(objection: String, isWhole: Bool) {
        guard let opening = objection.firstRange(of: " row: (") ?? objection.firstRange(of: " rows: (") else { return nil }
        let rows = objection[opening.upperBound...]
        guard let equals = rows.firstRange(of: " = "), let first = rows[equals.upperBound...].firstIndex(where: { $0 == "," || $0 == ")" }),
            let last = rows.firstRange(of: "), (")?.lowerBound ?? rows.lastIndex(of: ")")
        else { return nil }
        let end = isWhole ? last : first
        (words, firstColumn, pattern) = (String(rows[..<end]), String(rows[..<first]), "(" + rows[...end])
    }

    func isShown(in objection: String) -> Bool { objection.contains(pattern) }
}
