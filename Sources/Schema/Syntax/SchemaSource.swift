import PatinaSQLite

/// A schema file cut into statements.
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

    /// The file with other statements in the place of some, by their number; where the text is empty, the statement goes.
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
            // The line goes too if nothing else is on it.
            let isAlone = result.isEmpty || result.last == 10
            if isAlone, position < text.count, text[position] == 10 { position += 1 }
        }
        return String(decoding: result + text[position...], as: UTF8.self)
    }

    /// The number of the line that a byte stands on, from 1.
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
    /// The names of the tables that it creates, whether or not SQLite would take it.
    package var tableNames: [String] { SchemaSource(self).statements.filter { $0.kind == .createTable }.map(\.name) }
}

/// What a statement of a schema file is, by its first words.
struct SchemaStatement {
    enum Kind: Hashable {
        case createTable
        case createIndex
        /// With IF EXISTS.
        case dropTable, dropIndex
        /// Without it, which schema files do not have.
        case dropTableAlways
        /// Schema files do not have it either, but what it does to a declared table can be said in the CREATE TABLE.
        case alterTable
        /// Begins with CREATE and is nothing that SQLite knows: its error says what is wrong.
        case misspelt
        /// What schema files do not have, by its name.
        case unsupported(String)
    }

    var kind: Kind
    /// Without the semicolon.
    var range: Range<Int>
    /// The table or index that it is about, as SQLite reads the name; empty when there is none.
    var name: String
    /// The name of a database before it; nil when there is none.
    var schema: String?
    /// Where in the file that begins what follows the name.
    var body: Int
    /// CREATE UNIQUE INDEX
    var isUnique: Bool
    /// CREATE TABLE … AS SELECT
    var isSelect: Bool

    /// What schema files do not have, by its name; nil for what they have.
    var unsupportedCommand: String? {
        switch kind {
        case .unsupported(let name): name
        case .alterTable: "ALTER TABLE"
        case .dropTableAlways: "DROP TABLE without IF EXISTS"
        case .createTable where isSelect: "CREATE TABLE AS SELECT"
        case .createTable, .createIndex, .dropTable, .dropIndex, .misspelt: nil
        }
    }

    /// Takes the tokens up to a semicolon; of a trigger, up to the one behind its END.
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
            // The longest head is that of CREATE UNIQUE INDEX IF NOT EXISTS schema.name, and the token behind it.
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
