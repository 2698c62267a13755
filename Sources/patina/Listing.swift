import PatinaJSON

/// Rows and columns to print as a table or as CSV, usually flattened from JSON.
struct Listing {
    var columns: [String]
    /// Each with as many cells as there are columns.
    var rows: [[JSONValue]]

    /// Makes one row per object. Members of nested objects become separate columns, such as `state.addr`.
    init(records: [JSONValue], columns known: [String] = []) {
        let flat = records.map { Self.leaves(of: $0, opensLists: false) }
        var columns = known
        for leaf in flat.joined() where !columns.contains(leaf.key) { columns.append(leaf.key) }
        self.columns = columns
        rows = flat.map { leaves in columns.map { JSONValue.object(leaves)[$0] ?? .null } }
    }

    /// Makes one row per value in a document, with its path, such as `checks.0.valid`.
    init(fields document: JSONValue) {
        columns = ["field", "value"]
        rows = Self.leaves(of: document, opensLists: true).map { [.string($0.key), $0.value] }
    }

    init(columns: [String], rows: [[JSONValue]]) {
        self.columns = columns
        self.rows = rows
    }

    /// Parses a Markdown table.
    init(markdown: String) {
        let lines = markdown.split(separator: "\n")
        columns = Self.cells(ofMarkdown: lines.first ?? "").compactMap(\.string)
        rows = lines.dropFirst(2).map(Self.cells)
    }

    /// Splits a row of a Markdown table into cells and removes backticks.
    static func cells(ofMarkdown line: Substring) -> [JSONValue] {
        line.dropFirst(2).dropLast(2).split(separator: " | ", omittingEmptySubsequences: false).map { .string($0.filter { $0 != "`" }) }
    }

    /// - Parameter opensLists: whether to descend into arrays that contain objects, instead of treating them as values.
    private static func leaves(of value: JSONValue, at path: String? = nil, opensLists: Bool) -> [JSONValue.Member] {
        func below(_ key: String, _ inner: JSONValue) -> [JSONValue.Member] {
            leaves(of: inner, at: path.map { "\($0).\(key)" } ?? key, opensLists: opensLists)
        }
        switch value {
        case .object(let members) where !members.isEmpty:
            return members.flatMap { below($0.key, $0.value) }
        case .array(let elements) where opensLists && elements.contains(where: \.isObject):
            return elements.enumerated().flatMap { below("\($0.offset)", $0.element) }
        default:
            return [JSONValue.Member(path ?? "value", value)]
        }
    }
}

extension JSONValue {
    /// As JSON, without white space.
    var text: String { String(decoding: json(), as: UTF8.self) }

    /// As JSON, one member a line.
    var indentedText: String { String(decoding: json(indented: true), as: UTF8.self) }

    /// As a cell of a table: text as it is, nothing for null, and else JSON.
    var cellText: String { string ?? (isNull ? "" : text) }

    fileprivate var isObject: Bool { if case .object = self { true } else { false } }
}
