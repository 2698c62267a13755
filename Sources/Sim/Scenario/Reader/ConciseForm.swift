import PatinaTOML

extension Scenario {
    /// The scenario as a short file with the same hash: the canonical form without default values, and with SQL on several lines.
    ///
    /// Only the reader knows the defaults, some of which depend on other values. So each line is omitted on trial, and stays out if the
    /// rest still describes the same scenario.
    package var concise: String {
        let full = canonical
        var form = ConciseForm(full)
        var trials = 0
        func omit(_ isOmitted: (ConciseForm.Line) -> Bool) {
            var shorter = form
            shorter.lines.removeAll(where: isOmitted)
            guard shorter.lines.count < form.lines.count, trials < ConciseForm.trialsMaximum else { return }
            trials += 1
            if (try? Scenario.parse(shorter.text, file: file))?.canonical == full { form = shorter }
        }
        let defaults = NodeKey.all.filter { $0.name != NodeKey.defaultsKey }.map {
            "\($0.name) = \($0.text(node.machine.isAgent ? .agent : NodeSettings()))"
        }
        omit { $0.section == "[node]" && defaults.contains($0.text) }
        var tried: Set<ConciseForm.Line> = []
        for line in form.lines where line.mayBeDefault && tried.insert(line).inserted { omit { $0 == line } }
        for section in ["[node]", "[[link]]", "[schema]"] { omit { $0.section == section } }
        let readable = form.textWithMultilineSQL
        return (try? Scenario.parse(readable, file: file))?.canonical == full ? readable : form.text
    }
}

/// The lines of a canonical form, in which each line is a header or one key with its value.
private struct ConciseForm {
    struct Line: Hashable {
        /// The header of its section, or an empty text at the top of the file.
        let section: String
        let text: String

        var isHeader: Bool { text == section }
        var key: String { String(text.prefix { $0 != " " }) }

        /// False for lines that a trial would be wasted on.
        var mayBeDefault: Bool {
            if text == "sql = []" { return true }
            if section == "[[schema.migrations]]" { return false }
            guard !isHeader, !section.isEmpty, !["kind", "sql", "query", "read", "each", "duration", "nodes"].contains(key) else {
                return false
            }
            return section != "[[fault]]" || !["id", "at", "select", "sides"].contains(key) && (key != "for" || text.contains("heal"))
        }
    }

    /// The maximum number of times that the scenario is parsed. Later lines are kept.
    static let trialsMaximum = 200

    var lines: [Line] = []

    init(_ canonical: String) {
        var section = ""
        for bytes in canonical.utf8.split(separator: UInt8(ascii: "\n")) {
            let text = String(decoding: bytes, as: UTF8.self)
            if text.hasPrefix("[") { section = text }
            lines.append(Line(section: section, text: text))
        }
    }

    var text: String { joined { $0.text } }

    var textWithMultilineSQL: String {
        joined { line in
            guard ["sql", "query", "read", "each"].contains(line.key),
                case .table(let entries)? = try? DocumentValue.parse(line.text, file: ""), let value = entries.first?.value
            else { return line.text }
            let values = if case .array(let elements) = value { elements } else { [value] }
            var texts: [String] = []
            for case .string(let text) in values { texts.append(TOMLText.quoteLines(text)) }
            return "\(line.key) = " + (texts.count == 1 ? texts[0] : "[\n" + texts.map { "    \($0),\n" }.joined() + "]")
        }
    }

    private func joined(_ text: (Line) -> String) -> String { lines.map { ($0.isHeader ? "\n" : "") + text($0) + "\n" }.joined() }
}

extension TOMLText {
    /// Quotes a text as a multi-line string if it has several lines, and otherwise as a basic string.
    static func quoteLines(_ text: String) -> String {
        let lines = text.utf8.split(separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false)
        guard lines.count > 1 else { return quote(text) }
        let mark = UInt8(ascii: "\"")
        let escaped = lines.map { bytes -> String in
            let line = String(decoding: bytes, as: UTF8.self)
            let hasSpecial = bytes.contains { (byte: UInt8) in byte < 0x20 ? byte != 9 : byte == UInt8(ascii: "\\") || byte == 0x7F }
            // Three quotation marks would end the string.
            let needsEscapes = hasSpecial || Array(bytes).firstRange(of: [mark, mark, mark]) != nil
            return needsEscapes ? String(decoding: quote(line).utf8.dropFirst().dropLast(), as: UTF8.self) : line
        }
        return "\"\"\"\n" + escaped.joined(separator: "\n") + "\"\"\""
    }
}
