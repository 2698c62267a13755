import PatinaCore
import PatinaSQLite

/// Edits parts of a CREATE TABLE and preserves all other text, including comments and layout.
package struct TableEditor {
    package let syntax: TableSyntax
    private let text: [UInt8]
    private var edits: [(range: Range<Int>, text: String)] = []
    /// The removed entries, as indexes into `syntax.definitions`.
    private var removed: Set<Int> = []

    package init(_ text: [UInt8]) {
        self.text = text
        syntax = TableSyntax(text)
    }

    package var isUnchanged: Bool { edits.isEmpty && removed.isEmpty }

    package func text(in range: Range<Int>) -> String { String(decoding: text[range], as: UTF8.self) }

    package mutating func insert(_ new: String, at offset: Int) { edits.append((offset..<offset, new)) }

    package mutating func replace(_ range: Range<Int>, by new: String) { edits.append((range, new)) }

    /// Removes a constraint, and its whole entry if nothing else is in it.
    package mutating func remove(clause: Int, ofDefinition index: Int) {
        let definition = syntax.definitions[index]
        if definition.column == nil, definition.clauses.count == 1 {
            removed.insert(index)
        } else {
            edits.append((definition.clauses[clause].range, ""))
        }
    }

    /// Adds a column before all others. `add(constraint:)` adds a table constraint after them.
    package mutating func add(column: String) {
        guard let first = syntax.definitions.first else { return }
        insert(column + "," + separator, at: first.range.lowerBound)
    }

    package mutating func add(constraint: String) {
        guard let last = syntax.definitions.last else { return }
        insert("," + separator + constraint, at: last.range.upperBound)
    }

    /// The white space between entries: a newline with the first entry's indentation if that is on its own line, else a space.
    private var separator: String {
        guard let first = syntax.definitions.first else { return " " }
        var start = first.range.lowerBound
        while text[start - 1] == 32 || text[start - 1] == 9 { start -= 1 }
        return text[start - 1] == 10 ? "\n" + text(in: start..<first.range.lowerBound) : " "
    }

    /// True if the text puts commas at the start of lines.
    private var hasLeadingCommas: Bool {
        guard let comma = syntax.definitions.first?.comma else { return false }
        let before = text[..<comma.lowerBound].last { $0 != 32 && $0 != 9 }
        return before == 10
    }

    // MARK: Result

    package func result() -> [UInt8] {
        var all = edits
        let kept = syntax.definitions.indices.last { !removed.contains($0) }
        for (index, definition) in syntax.definitions.enumerated() {
            let isRemoved = removed.contains(index)
            if isRemoved { all.append((definition.range, "")) }
            guard let comma = definition.comma else { continue }
            // A removed entry takes the comma on its line with it. The first entry is a column and is never removed.
            let isGone = hasLeadingCommas ? removed.contains(index + 1) : isRemoved || index == kept
            if isGone { all.append((comma, "")) }
        }
        // Edits at the same offset apply in the order in which they were made.
        let sorted = all.enumerated().sorted {
            ($0.element.range.lowerBound, $0.element.range.upperBound, $0.offset)
                < ($1.element.range.lowerBound, $1.element.range.upperBound, $1.offset)
        }.map(\.element)
        var result: [UInt8] = []
        var position = 0
        for edit in sorted where edit.range.lowerBound >= position {
            result += text[position..<edit.range.lowerBound]
            position = edit.range.upperBound
            if edit.text.isEmpty, !edit.range.isEmpty {
                trim(&result, &position)
            } else {
                result += Array(edit.text.utf8)
            }
        }
        return result + text[position...]
    }

    /// After a removal, deletes the line if it is now blank, or else the white space before the removed text.
    private func trim(_ result: inout [UInt8], _ position: inout Int) {
        let isBlank: (UInt8) -> Bool = { $0 == 32 || $0 == 9 || $0 == 13 }
        let before = result.lastIndex { !isBlank($0) }.map { $0 + 1 } ?? 0
        let behind = text[position...].firstIndex { !isBlank($0) } ?? text.count
        if before > 0, result[before - 1] == 10, behind < text.count, text[behind] == 10 {
            result.removeSubrange(before...)
            position = behind + 1
        } else if before > 0, result[before - 1] != 10 {
            result.removeSubrange(before...)
        }
    }

    // MARK: Keys

    /// Replaces each expression in a key, which SQLite rejects, with the columns that it uses. Returns nil if there is none.
    static func withoutExpressionsInKeys(_ text: [UInt8]) -> [UInt8]? {
        var editor = TableEditor(text)
        let columns = editor.syntax.definitions.compactMap(\.column)
        for item in editor.syntax.definitions.flatMap(\.clauses).flatMap(\.items) where item.column == nil {
            let expression = Array(text[item.range])
            let scanner = SQLScanner(expression)
            let words = SQLScanner.tokens(of: expression).map { folded(scanner.name(of: $0)) }
            let names = columns.filter { words.containsBytewise(folded($0)) }
            if !names.isEmpty { editor.replace(item.range, by: names.map(quotedIfNeeded).joined(separator: ", ")) }
        }
        return editor.isUnchanged ? nil : editor.result()
    }
}
