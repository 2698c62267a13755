import PatinaCore

/// Computes the difference between two texts in the format of `diff -u`.
enum TextDifference {
    private enum Line {
        case same(Substring)
        case removed(Substring)
        case added(Substring)
    }

    /// Lines around each change.
    private static let context = 3

    /// - Parameter old: nil when there is no file yet.
    static func unified(_ old: String?, _ new: String, path: String) -> String {
        guard old !== new else { return "" }
        let lines = compare(split(old ?? ""), split(new))
        var text = "--- \(old == nil ? "/dev/null" : path)\n+++ \(path)\n"
        var (oldLine, newLine, index) = (1, 1, 0)
        while index < lines.count {
            guard let change = lines[index...].firstIndex(where: { if case .same = $0 { false } else { true } }) else { break }
            let start = max(index, change - context)
            oldLine += start - index
            newLine += start - index
            var end = change
            var unchanged = 0
            while end < lines.count, unchanged <= 2 * context {
                if case .same = lines[end] { unchanged += 1 } else { unchanged = 0 }
                end += 1
            }
            end -= max(0, unchanged - context)
            text += hunk(lines[start..<end], &oldLine, &newLine)
            index = end
        }
        return text
    }

    private static func hunk(_ lines: ArraySlice<Line>, _ oldLine: inout Int, _ newLine: inout Int) -> String {
        let (oldStart, newStart) = (oldLine, newLine)
        var body = ""
        for line in lines {
            let (mark, content): (String, Substring) =
                switch line {
                case .same(let line): (" ", line)
                case .removed(let line): ("-", line)
                case .added(let line): ("+", line)
                }
            if mark != "+" { oldLine += 1 }
            if mark != "-" { newLine += 1 }
            body += mark + content + (content.last == "\n" || content.last == "\r\n" ? "" : "\n\\ No newline at end of file\n")
        }
        func range(_ start: Int, _ end: Int) -> String {
            end - start == 0 ? "\(start - 1),0" : end - start == 1 ? "\(start)" : "\(start),\(end - start)"
        }
        return "@@ -\(range(oldStart, oldLine)) +\(range(newStart, newLine)) @@\n" + body
    }

    /// Splits a text into lines, keeping the line endings.
    private static func split(_ text: String) -> [Substring] {
        var lines: [Substring] = []
        var start = text.startIndex
        while start < text.endIndex {
            let end = text[start...].firstIndex { $0 == "\n" || $0 == "\r\n" }.map(text.index(after:)) ?? text.endIndex
            lines.append(text[start..<end])
            start = end
        }
        return lines
    }

    private static func compare(_ old: [Substring], _ new: [Substring]) -> [Line] {
        let difference = new.difference(from: old) { $0.utf8.elementsEqual($1.utf8) }
        var removed: Set<Int> = []
        var added: Set<Int> = []
        for change in difference {
            switch change {
            case .remove(let offset, _, _): removed.insert(offset)
            case .insert(let offset, _, _): added.insert(offset)
            }
        }
        var lines: [Line] = []
        var (oldIndex, newIndex) = (0, 0)
        while oldIndex < old.count || newIndex < new.count {
            if removed.contains(oldIndex) {
                lines.append(.removed(old[oldIndex]))
                oldIndex += 1
            } else if added.contains(newIndex) {
                lines.append(.added(new[newIndex]))
                newIndex += 1
            } else {
                lines.append(.same(new[newIndex]))
                oldIndex += 1
                newIndex += 1
            }
        }
        return lines
    }
}
