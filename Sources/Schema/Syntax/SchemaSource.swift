import PatinaSQLite

/// A schema file split into statements.
struct SchemaSource {
    let path: String
    let text: [UInt8]
    private(set) var statements: [SchemaStatement] = []
    /// Where each line begins.
    private let lines: [Int]

    init(_ file: SchemaFile) {
        path = file.path
        text = Array(file.text.utf8)
        var lines = [0]
        for (offset, byte) in text.enumerated() where byte == 10 { lines.append(offset + 1) }
        self.lines = lines
        var scanner = SQLScanner(text)
        while let statement = SchemaStatement.next(&scanner, text) { statements.append(statement) }
    }

    /// The text of the file with some statements replaced, by index. An empty replacement removes the statement.
    func replacing(_ replacement: (Int) -> String?) -> String {
        var result: [UInt8] = []
        var position = 0
        for (number, statement) in statements.enumerated() {
            guard let new = replacement(number) else { continue }
            result += text[position..<statement.range.lowerBound] + Array(new.utf8)
            position = statement.range.upperBound
            guard new.isEmpty else { continue }
            var scanner = SQLScanner(text, from: position)
            if let token = scanner.next(), token.kind == .symbol(UInt8(ascii: ";")) { position = token.range.upperBound }
            // The line is removed too if nothing else is on it.
            let isAlone = result.isEmpty || result.last == 10
            if isAlone, position < text.count, text[position] == 10 { position += 1 }
        }
        return String(decoding: result + text[position...], as: UTF8.self)
    }

    /// The one-based line number of a byte offset.
    func line(at offset: Int) -> Int {
        var (low, high) = (0, lines.count)
        while high - low > 1 {
            let middle = (low + high) / 2
            if lines[middle] <= offset { low = middle } else { high = middle }
        }
        return low + 1
    }
}

extension SchemaFile {
    /// The names of the tables that the file creates, even if SQLite would reject it.
    package var tableNames: [String] { SchemaSource(self).statements.filter { $0.kind == .createTable }.map(\.name) }
}

/// A statement of a schema file, classified by its first tokens.
struct SchemaStatement {
    enum Kind: Hashable {
        case createTable
        case createIndex
        /// With IF EXISTS.
        case dropTable, dropIndex
        /// Without IF EXISTS, which schema files do not allow.
        case dropTableAlways
        /// Not allowed either, but its effect on a declared table can be folded into the CREATE TABLE.
        case alterTable
        /// An unknown CREATE statement. SQLite's error explains the problem.
        case misspelt
        /// Any other statement, with the name of its command.
        case unsupported(String)
    }

    var kind: Kind
    /// The statement's range in the text, without the semicolon.
    var range: Range<Int>
    /// The unquoted name of the table or index; empty if there is none.
    var name: String
    /// The database name that qualifies it, if any.
    var schema: String?
    /// The file offset of the text after the name.
    var body: Int
    /// CREATE UNIQUE INDEX
    var isUnique: Bool
    /// CREATE TABLE … AS SELECT
    var isSelect: Bool

    /// The name of the command if schema files do not allow it; nil otherwise.
    var unsupportedCommand: String? {
        switch kind {
        case .unsupported(let name): name
        case .alterTable: "ALTER TABLE"
        case .dropTableAlways: "DROP TABLE without IF EXISTS"
        case .createTable where isSelect: "CREATE TABLE AS SELECT"
        case .createTable, .createIndex, .dropTable, .dropIndex, .misspelt: nil
        }
    }

    /// Consumes the tokens up to the next semicolon or, for a trigger, up to the one after its END.
    static func next(_ scanner: inout SQLScanner, _ text: [UInt8]) -> SchemaStatement? {
        let semicolon = SQLScanner.Kind.symbol(UInt8(ascii: ";"))
        var first = scanner.next()
        while first?.kind == semicolon { first = scanner.next() }
        guard let first else { return nil }
        var head = [first]
        var end = first.range.upperBound
        var last = (first, first)
        var isTrigger = false
        while let token = scanner.next() {
            if token.kind == semicolon {
                let isAtEnd = last.1.kind == .word && scanner.text(of: last.1) == "END" && last.0.kind == semicolon
                if !isTrigger || isAtEnd { break }
            }
            // The longest prefix needed is CREATE UNIQUE INDEX IF NOT EXISTS schema.name and one more token.
            if head.count < 10 {
                head.append(token)
                if head.count == 4 { isTrigger = head.contains { $0.kind == .word && scanner.text(of: $0) == "TRIGGER" } }
            }
            last = (last.1, token)
            end = token.range.upperBound
        }
        return SchemaStatement(head, scanner, first.range.lowerBound..<end)
    }

    private init(_ head: [SQLScanner.Token], _ scanner: SQLScanner, _ range: Range<Int>) {
        let words = head.map { $0.kind == .word ? scanner.text(of: $0) : "" }
        func word(_ index: Int) -> String { index < words.count ? words[index] : "" }
        var behind = 2
        switch (word(0), word(1)) {
        case ("CREATE", "TABLE"): kind = .createTable
        case ("CREATE", "INDEX"): kind = .createIndex
        case ("CREATE", "UNIQUE"):
            kind = .createIndex
            behind = 3
        case ("CREATE", "TEMP"), ("CREATE", "TEMPORARY"): kind = .unsupported("CREATE TEMPORARY \(word(2))")
        case ("CREATE", "VIEW"), ("CREATE", "TRIGGER"): kind = .unsupported("CREATE \(word(1))")
        case ("CREATE", "VIRTUAL"): kind = .unsupported("CREATE VIRTUAL TABLE")
        case ("CREATE", _): kind = .misspelt
        case ("DROP", "TABLE"): kind = word(2) == "IF" ? .dropTable : .dropTableAlways
        case ("DROP", "INDEX"): kind = word(2) == "IF" ? .dropIndex : .unsupported("DROP INDEX without IF EXISTS")
        case ("ALTER", "TABLE"): kind = .alterTable
        case ("DROP", _): kind = .unsupported("DROP \(word(1))")
        case ("", _): kind = .unsupported(scanner.text(of: head[0]))
        default: kind = .unsupported(word(0))
        }
        if word(behind) == "IF" { behind += word(behind + 1) == "NOT" ? 3 : 2 }
        let hasSchema = behind + 2 < head.count && head[behind + 1].kind == .symbol(UInt8(ascii: "."))
        schema = hasSchema ? scanner.name(of: head[behind]) : nil
        if hasSchema { behind += 2 }
        name = behind < head.count ? scanner.name(of: head[behind]) : ""
        body = behind + 1 < head.count ? head[behind + 1].range.lowerBound : range.upperBound
        isUnique = word(1) == "UNIQUE"
        isSelect = kind == .createTable && word(behind + 1) == "AS"
        if kind == .createTable, let schema, folded(schema) == "temp" { kind = .unsupported("CREATE TEMPORARY TABLE") }
        self.range = range
    }
}
