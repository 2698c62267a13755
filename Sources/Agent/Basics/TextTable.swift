/// A table for a terminal: columns as wide as their widest cell, a rule below the header. A cell of the last column may have several lines.
public struct TextTable: Sendable {
    /// The alignment of the cells in a column.
    public enum Alignment: Sendable { case left, right }

    private let header: [String]
    private let alignments: [Alignment]
    private var rows: [[String]] = []

    /// - Parameter columns: the titles, each with the alignment of its cells.
    public init(columns: [(title: String, alignment: Alignment)]) {
        header = columns.map(\.title)
        alignments = columns.map(\.alignment)
    }

    /// Appends a row. Missing cells are empty; it is a mistake of the caller to give more cells than there are columns.
    public mutating func add(_ cells: [String]) {
        precondition(cells.count <= header.count, "a table of \(header.count) columns was given \(cells.count) cells")
        rows.append(cells + Array(repeating: "", count: header.count - cells.count))
    }

    /// How many columns of a terminal the longest line takes.
    package static func width(_ cell: String) -> Int {
        var (longest, line) = (0, 0)
        for character in cell {
            line = character == "\n" ? 0 : line + (isWide(character) ? 2 : 1)
            longest = max(longest, line)
        }
        return longest
    }

    /// Emoji, and the blocks that Unicode's East Asian Width calls wide or full.
    private static func isWide(_ character: Character) -> Bool {
        guard let scalar = character.unicodeScalars.first, scalar.value >= 0x1100 else { return false }
        switch scalar.value {
        case 0x1100...0x115F, 0x2E80...0x303E, 0x3041...0xA4CF, 0xAC00...0xD7A3, 0xF900...0xFAFF: return true
        case 0xFE30...0xFE6F, 0xFF01...0xFF60, 0xFFE0...0xFFE6, 0x2_0000...0x3_FFFD: return true
        default: return scalar.properties.isEmojiPresentation
        }
    }

    /// The lines of the table, without trailing blanks, each indented by `indentation` blanks.
    public func lines(indentation: Int = 0) -> [String] {
        let widths = header.indices.map { column in ([header] + rows).map { Self.width($0[column]) }.max() ?? 0 }
        let rule = widths.map { String(repeating: "─", count: $0) }
        return ([header, rule] + rows).map { row in
            let cells = row.indices.map { column -> String in
                let padding = String(repeating: " ", count: widths[column] - Self.width(row[column]))
                return alignments[column] == .left ? row[column] + padding : padding + row[column]
            }
            var line = String(repeating: " ", count: indentation) + cells.joined(separator: "  ")
            while line.last == " " { line.removeLast() }
            return line
        }
    }
}
