import PatinaCore
import PatinaPostgresTypes
import PatinaStore

/// A statement in SQLite's dialect. Apart from `CorrosionSyntax`, it runs as written,
/// so only its tokens are examined, for what the protocol must describe.
struct SQLiteStatement {
    /// A piece of a query text.
    enum Part {
        case statement(SQLiteStatement)
        /// Transaction control or another session command, for PostgreSQL's parser.
        case command(String)
    }

    private static let commands: Set<String> = [
        "abort", "analyze", "begin", "close", "commit", "copy", "deallocate", "declare", "discard", "end", "execute", "fetch", "listen",
        "lock", "move", "notify", "prepare", "release", "reset", "rollback", "savepoint", "set", "show", "start", "unlisten", "vacuum",
    ]
    private static let comparisons: Set<String> = ["=", "==", "<", ">", "<=", ">=", "<>", "!=", "is", "not", "between", "+", "-"]
    private static let parameterLimit = 32_766

    /// The text, with `$1` replaced by `?1`, because SQLite numbers the former in order of appearance.
    let sql: String
    /// The text as written, if it may be meant for PostgreSQL's catalogue.
    let catalogQuery: String?
    /// Why `sql` cannot run.
    let refusal: PostgresError?
    /// The tokens. Keywords and names are in lower case and without quotes.
    private let words: [String]
    /// The tokens as written.
    private let texts: [String]
    /// The depth of parentheses before each token.
    private let depths: [Int]
    /// The number of the parameter that each token is, from 1; 0 for other tokens.
    private let numbers: [Int]
    /// The element types of the parameters that are cast to arrays, by their positions.
    private let arrayCasts: [Int: String]
    /// The position of the keyword that says what the statement does.
    private let verb: Int

    /// The memory that splitting and examining a text needs.
    static func estimatedBytes(of text: String) -> Int {
        var (scanner, bytes) = (SQLScanner(Array(text.utf8)), 8 * text.utf8.count)
        while scanner.next() != nil { bytes += 256 }
        return bytes
    }

    static func split(_ text: String) throws -> [Part] {
        let bytes = Array(text.utf8)
        let scanner = SQLScanner(bytes)
        return try SQLScanner.tokens(of: bytes).split { $0.kind == .symbol(UInt8(ascii: ";")) }.map { tokens in
            let words = tokens.prefix(2).map { $0.kind == .word ? folded(scanner.text(of: $0)) : "" }
            guard let first = tokens.first, let last = tokens.last, commands.contains(words[0]) else {
                return .statement(try SQLiteStatement(bytes, Array(tokens)))
            }
            if words[0] == "begin", ["deferred", "immediate", "exclusive"].contains(words.last) { return .command("BEGIN") }
            return .command(String(decoding: bytes[first.range.lowerBound..<last.range.upperBound], as: UTF8.self))
        }
    }

    private init(_ source: [UInt8], _ sourceTokens: [SQLScanner.Token]) throws {
        let rewritten = CorrosionSyntax(source, sourceTokens)
        let (bytes, tokens) = (rewritten.bytes, rewritten.tokens)
        (catalogQuery, refusal) = (rewritten.catalogQuery, rewritten.refusal)
        let scanner = SQLScanner(bytes)
        var (sql, words, texts, depths, numbers) = ([UInt8](), [String](), [String](), [Int](), [Int]())
        var (depth, highest, end) = (0, 0, tokens.first?.range.lowerBound ?? 0)
        var named: BytewiseDictionary<Int> = [:]
        var arrayCasts: [Int: String] = [:]
        var rest = tokens[...]
        func written(_ token: SQLScanner.Token) -> String { String(decoding: bytes[token.range], as: UTF8.self) }
        // For SQLite and Corrosion, `$0` is a name like any other. In a statement that has it, the numbers cannot be positions.
        let hasPositions = !tokens.contains { $0.kind == .parameter && written($0) == "$0" }
        while var token = rest.popFirst() {
            // Corrosion's clients pass arrays as `CAST($1 AS bigint[])`. SQLite would cast the array's JSON to a number.
            let cast = folded(scanner.text(of: token)) == "cast" ? rest.prefix(6).map { folded(written($0)) } : []
            if cast.count == 6, rest[rest.startIndex + 1].kind == .parameter, cast[2] == "as", cast[4] == "[]", cast[5] == ")" {
                guard StoredType(declared: cast[3]).type != .bytea else {
                    throw PostgresError.unsupported("an array of blobs in SQLite's dialect", hint: "Pass each blob as a parameter.")
                }
                sql.append(contentsOf: bytes[end..<token.range.lowerBound])
                arrayCasts[words.count] = cast[3]
                (token, end) = (rest[rest.startIndex + 1], rest[rest.startIndex + 5].range.upperBound)
                rest = rest.dropFirst(6)
            }
            var text = written(token)
            var number = 0
            if token.kind == .parameter {
                let explicit = (text.first == "$" && hasPositions) || text.first == "?" ? Int(text.dropFirst()) : nil
                number = explicit ?? named[text] ?? highest + 1
                guard (1...Self.parameterLimit).contains(number) else { throw PostgresError("42P02", "there is no parameter \(text)") }
                if explicit != nil { text = "?\(number)" } else if text != "?" { named[text] = number }
                highest = max(highest, number)
            }
            let wasCast = end > token.range.lowerBound
            if !wasCast { sql.append(contentsOf: bytes[end..<token.range.lowerBound]) }
            sql.append(contentsOf: (wasCast ? " \(text) " : text).utf8)
            end = max(end, token.range.upperBound)
            words.append(token.kind == .word || token.kind == .quotedName ? folded(scanner.name(of: token)) : text)
            texts.append(text)
            depths.append(depth)
            numbers.append(number)
            depth += text == "(" ? 1 : text == ")" ? -1 : 0
        }
        self.arrayCasts = arrayCasts
        let verbs = ["select", "values", "insert", "replace", "update", "delete"]
        verb = words.first == "with" ? texts.indices.first { depths[$0] == 0 && verbs.contains(folded(texts[$0])) } ?? 0 : 0
        (self.sql, self.words, self.texts, self.depths, self.numbers) = (
            String(decoding: sql, as: UTF8.self), words, texts, depths, numbers
        )
    }

    private func word(_ index: Int) -> String { words.indices.contains(index) ? words[index] : "" }

    private func keyword(_ keyword: String) -> Int? { texts.indices.first { depths[$0] == 0 && folded(texts[$0]) == keyword } }

    var parameterCount: Int { numbers.max() ?? 0 }
    /// The folded words that stand where the name of a table can. SQLite also accepts a string there.
    var possibleTables: [String] {
        words.indices.filter { ["from", "join", "in", ",", "(", "."].contains(word($0 - 1)) }.map { index in
            guard texts[index].utf8.first == UInt8(ascii: "'") else { return words[index] }
            return folded(String(decoding: texts[index].utf8.dropFirst().dropLast(), as: UTF8.self).replacing("''", with: "'"))
        }
    }
    var changesSchema: Bool { ["create", "alter", "drop"].contains(word(verb)) }
    var writes: Bool { changesSchema || ["insert", "replace", "update", "delete"].contains(word(verb)) }

    var tag: CommandTag {
        switch word(verb) {
        case "insert", "replace": .counted("INSERT 0")
        case "update": .counted("UPDATE")
        case "delete": .counted("DELETE")
        case "create", "alter", "drop": .fixed("\(word(verb)) \(word(1) == "unique" ? word(2) : word(1))".uppercased())
        default: .counted("SELECT")
        }
    }

    /// The position of the name of the table that the statement writes.
    private var target: Int {
        var index = verb + 1
        if word(index) == "or" { index += 2 }
        if word(index) == "into" || word(index) == "from" { index += 1 }
        return word(index + 1) == "." ? index + 2 : index
    }

    /// A query with the statement's result columns; nil if it returns no rows.
    var resultQuery: (sql: String, parameters: Int)? {
        guard writes else { return (sql, parameterCount) }
        guard let start = keyword("returning"), target < start else { return nil }
        let list = (start + 1..<texts.count).map { numbers[$0] > 0 ? "NULL" : texts[$0] }.joined(separator: " ")
        return ("SELECT \(list) FROM \(texts[target])", 0)
    }

    /// The SQLite type of a result column that has no declared type, if its whole expression is a `count` or a `CAST`.
    func expressionType(column name: String) -> String? {
        let name = folded(name)
        for start in words.indices where ["count", "cast"].contains(words[start]) && word(start + 1) == "(" {
            guard ["select", "distinct", "returning", ","].contains(word(start - 1)),
                let end = (start + 2..<words.count).first(where: { words[$0] == ")" && depths[$0] == depths[start] + 1 })
            else { continue }
            let alias = word(end + 1) == "as" ? word(end + 2) : word(end + 1)
            guard alias === name || name.filter({ !$0.isWhitespace }) === folded(texts[start...end].joined()) else { continue }
            if words[start] == "count" { return "INTEGER" }
            // A cast applies only the affinity of its type, so the result of any other one need not be a value of that type.
            let type = StoredType(declared: word(end - 1)).type
            return word(end - 2) == "as" && [.int8, .float8, .bytea].contains(type) && words[end - 1] != "bytea" ? words[end - 1] : nil
        }
        return nil
    }

    /// Compiles a query against empty tables with the columns of a schema.
    static func describe(_ sql: String, in schema: DeclaredSchema) throws -> [DescribedColumn] {
        let names = BytewiseSet(SQLScanner.words(of: Array(sql.utf8)).map(folded))
        let connection = try Connection(.file(":memory:"), readOnly: false, userStatementLimit: 1)
        defer { connection.close() }
        for table in schema.visibleTables where names.contains(folded(table.name)) {
            let columns = table.columns.map { "\(quoted($0.name)) \($0.type)" }
            try connection.execute("CREATE TABLE \(quoted(table.name)) (\(columns.joined(separator: ", ")))")
        }
        return try connection.userStatement(sql).describedColumns
    }

    // MARK: Parameters

    /// A parameter has the type of the column that it is compared with, assigned to or inserted into. Otherwise it is text.
    func parameterTypes(declared: [PostgresType], schema: DeclaredSchema) -> [PostgresType] {
        var types = (0..<parameterCount).map { $0 < declared.count ? declared[$0] : .unknown }
        guard types.contains(.unknown) else { return types }
        let names = BytewiseSet(words)
        let written = writes ? schema.table(named: word(target)) : nil
        let tables = (written.map { [$0] } ?? []) + schema.visibleTables.filter { names.contains(folded($0.name)) }
        let inserted = written.map(insertedColumns) ?? [:]
        // The column of the list that the previous parameter was in, so that a long list is not searched once for each element.
        var previous: (index: Int, name: String)?
        for index in numbers.indices where numbers[index] > 0 {
            let continuesList = previous?.index == index - 2 && [",", "and"].contains(word(index - 1))
            let name = comparedName(at: index) ?? (continuesList ? previous?.name : nil)
            previous = name.map { (index, $0) }
            guard types[numbers[index] - 1] == .unknown else { continue }
            let column = inserted[index] ?? name.flatMap { name in tables.lazy.compactMap { $0.column(named: name) }.first }
            if let element = arrayCasts[index] {
                types[numbers[index] - 1] = StoredType(declared: element).type.base.array ?? .textArray
            } else if let column {
                types[numbers[index] - 1] = StoredType(declared: column.type).type.base
            } else if ["limit", "offset"].contains(word(index - 1)) {
                types[numbers[index] - 1] = .int8
            } else if word(index - 2) == "cast", word(index + 1) == "as" {
                types[numbers[index] - 1] = StoredType(declared: word(index + 2)).type.base
            }
        }
        return types.map { $0 == .unknown ? .text : $0 }
    }

    /// The name on the other side of the operator next to a parameter.
    private func comparedName(at index: Int) -> String? {
        var before = index - 1
        if word(before) == "(", word(before - 1) == "in" { before -= 2 }
        while Self.comparisons.contains(word(before)), index - before < 5 { before -= 1 }
        if before < index - 1 { return word(before) }
        guard Self.comparisons.contains(word(index + 1)) else { return nil }
        return word(index + 3) == "." ? word(index + 4) : word(index + 2)
    }

    /// The column for each token that is a whole element of INSERT's VALUES.
    private func insertedColumns(of table: DeclaredTable) -> [Int: DeclaredColumn] {
        guard let values = keyword("values"), target < values else { return [:] }
        let listed = (target..<values).filter { depths[$0] == 1 && words[$0] != "," && words[$0] != ")" }
        let columns: [DeclaredColumn?] =
            listed.isEmpty ? table.columns.filter { $0.generated == nil } : listed.map { table.column(named: words[$0]) }
        var (result, position) = ([Int: DeclaredColumn](), 0)
        for index in values + 1..<words.count {
            if depths[index] == 0 {
                guard words[index] == "(" || words[index] == "," else { break }
                position = 0
            } else if depths[index] == 1, words[index] == "," {
                position += 1
            } else if depths[index] == 1, numbers[index] > 0, position < columns.count {
                result[index] = columns[position]
            }
        }
        return result
    }

    // MARK: Values

    static func storedForm(of value: Value, as type: PostgresType) throws -> Value {
        if value == .null { return value }
        return try StoredType(declared: try StoredType.declaration(of: type), annotated: type).store(value)
    }

    /// Converts a row to the working forms of its columns' types.
    static func load(_ row: [Value], as types: [StoredType?], _ context: FunctionContext) throws -> [Value] {
        guard row.count == types.count else { throw PostgresError("40001", "the schema changed while the query was starting: try again") }
        func convert(_ value: Value, _ type: StoredType?) throws -> Value {
            if value == .null { return value }
            if let type { return try type.load(value) }
            switch value {
            case .integer(let number): return .text(String(number))
            case .real: return .text(try PostgresType.float8.text(value, context))
            case .blob: return .text(try PostgresType.bytea.text(value, context))
            case .text, .null: return value
            }
        }
        return try FunctionMeter.scope(context, isInterruptible: false) {
            try zip(row, types).map { value, type in
                let loaded = try FunctionMeter.scope { try convert(value, type) }
                try FunctionMeter.charge(loaded.heldBytes - value.heldBytes)
                return loaded
            }
        }
    }
}
