import CSQLite
import PatinaCore
import PatinaSQLite

/// The value of a column in rows where it was never written. It is the same on every node, whenever the node got the row or the column.
package struct ColumnDefault: Hashable {
    /// NULL where there is no DEFAULT clause.
    package var value: Value
    /// The DEFAULT clause is not deterministic (a time, a random number). A merge that creates a row has to write `value` explicitly.
    package var varies: Bool

    package static let null = ColumnDefault(value: .null, varies: false)
}

/// Evaluates DEFAULT clauses deterministically, in a scratch database whose clock is fixed at 1970-01-01 00:00:00.
///
/// A random default evaluates to NULL, or to '', 0 or x'' in a NOT NULL column.
package final class DefaultValues {
    private struct Clause: Hashable {
        @Bytewise private(set) var text: String
        let affinity: Affinity
        let isNotNull: Bool

        /// The value of the commonest literals, which need no scratch database.
        var plainValue: Value? {
            if affinity == .text { return text == "''" ? .text([]) : nil }
            guard affinity == .integer, let number = Int32(text), String(number) == text else { return nil }
            return .integer(Int64(number))
        }

        /// Nil when the default is NULL.
        init?(_ column: ColumnShape, in shape: TableShape) {
            guard let text = column.defaultText, folded(text) != "null", column.kind == .ordinary else { return nil }
            (self.text, affinity, isNotNull) = (text, shape.affinity(of: column), column.isNotNull)
        }
    }

    private var known: [Clause: ColumnDefault] = [:]
    private var knownOfShortRecords: [Clause: Value] = [:]
    /// Opened on first use.
    private var scratch: Connection?

    package init() {}

    deinit { scratch?.close() }

    package func value(of column: ColumnShape, in shape: TableShape) throws(StoreError) -> ColumnDefault {
        guard let clause = Clause(column, in: shape) else { return .null }
        if let value = clause.plainValue { return ColumnDefault(value: value, varies: false) }
        if let found = known[clause] { return found }
        let found = try find(clause)
        known[clause] = found
        return found
    }

    /// What the table shows for a record that was stored before the column was added. SQLite does not evaluate the default for such a
    /// record: it converts the text of a literal, and reads NULL for other expressions. So this may differ from `value(of:in:)`.
    package func shortRecordValue(of column: ColumnShape, in shape: TableShape) throws(StoreError) -> Value {
        guard let clause = Clause(column, in: shape) else { return .null }
        if let found = clause.plainValue ?? knownOfShortRecords[clause] { return found }
        let found = try probe(
            "CREATE TABLE probe (other)",
            "INSERT INTO probe DEFAULT VALUES",
            "ALTER TABLE probe ADD COLUMN value \(clause.affinity.typeName) DEFAULT \(DefaultExpression(clause.text).text)")
        knownOfShortRecords[clause] = found
        return found
    }

    /// True when records may lack the column: they then read as its default, in this SQLite and in any other that may open the file.
    package func suitsShortRecords(_ column: ColumnShape, in shape: TableShape) throws(StoreError) -> Bool {
        guard let clause = Clause(column, in: shape) else { return true }
        guard DefaultExpression(clause.text).isLiteral else { return false }
        let inserted = try value(of: column, in: shape).value
        guard try shortRecordValue(of: column, in: shape).isIdentical(to: inserted) else { return false }
        // SQLite 3.40 misreads these three kinds of literals, although later versions pass the comparison above.
        let word = folded(clause.text).drop { $0 == "-" || $0 == "+" }
        if word.hasPrefix("0x") { return Int32(word.dropFirst(2), radix: 16) != nil }
        if word == "true" || word == "false" { return clause.affinity != .text }
        if case .real(let number) = inserted, clause.affinity == .blob { return number != number.rounded() }
        return true
    }

    /// What a column with this affinity stores for a value.
    package func stored(_ value: Value, in affinity: Affinity) throws(StoreError) -> Value {
        switch (value, affinity) {
        case (.null, _), (.blob, _), (_, .blob), (.text, .text), (.real, .real), (.integer, .integer), (.integer, .numeric): value
        default: try evaluate("(\(value.literal))", affinity)
        }
    }

    /// True if the default differs on every evaluation, even within one statement.
    package func isRandomDefault(_ column: ColumnShape, in shape: TableShape) throws(StoreError) -> Bool {
        guard let text = column.defaultText else { return false }
        let expression = DefaultExpression(text)
        return expression.callsFunctions ? try isRandom(expression.text) : false
    }

    private func find(_ clause: Clause) throws(StoreError) -> ColumnDefault {
        let expression = DefaultExpression(clause.text)
        guard expression.callsFunctions else { return ColumnDefault(value: try evaluate(expression.text, clause.affinity), varies: false) }
        if try isRandom(expression.text) {
            return ColumnDefault(value: clause.isNotNull ? clause.affinity.emptyValue : .null, varies: true)
        }
        return ColumnDefault(value: try evaluate(expression.text, clause.affinity), varies: true)
    }

    /// SQLite rejects non-deterministic generated columns when the table is created. It detects use of the time only on evaluation.
    private func isRandom(_ expression: String) throws(StoreError) -> Bool {
        let scratch = try open()
        do throws(StoreError) {
            try scratch.execute("CREATE TABLE probe (a, b AS \(expression))")
        } catch {
            if error.isFatal { throw error }
            return true
        }
        try scratch.execute("DROP TABLE probe")
        return false
    }

    /// Returns NULL if SQLite cannot evaluate the expression, in which case no row can have used the default.
    private func evaluate(_ expression: String, _ affinity: Affinity) throws(StoreError) -> Value {
        try probe("CREATE TABLE probe (value \(affinity.typeName) DEFAULT \(expression))", "INSERT INTO probe DEFAULT VALUES")
    }

    /// Runs statements that create the table `probe` with one row, and returns its column `value`. NULL when SQLite refuses one of them.
    private func probe(_ statements: String...) throws(StoreError) -> Value {
        let scratch = try open()
        var value = Value.null
        do throws(StoreError) {
            // A larger value could not be replicated.
            try scratch.limitingValues(to: Limits().valueBytes) { () throws(StoreError) in
                for statement in statements { try scratch.execute(statement) }
                let row = try scratch.prepareUncached("SELECT value FROM probe")
                if try row.step() { value = row.value(0) }
            }
        } catch {
            if error.isFatal || error.isOutOfMemory { throw error }
        }
        try scratch.execute("DROP TABLE IF EXISTS probe")
        return value
    }

    private func open() throws(StoreError) -> Connection {
        if let scratch { return scratch }
        let opened = try Connection(
            .virtual(vfs: StoppedClock.vfs, path: ":memory:"), readOnly: false, userStatementLimit: 0)
        scratch = opened
        return opened
    }
}

/// A parsed DEFAULT clause. SQLite reports the clause without its outer parentheses, which are needed to use it in SQL again.
struct DefaultExpression {
    /// The text to write after DEFAULT.
    let text: String
    let callsFunctions: Bool
    /// A number, string or name, with an optional sign. False when in doubt.
    let isLiteral: Bool

    init(_ reported: String) {
        let bytes = Array(reported.utf8)
        var scanner = SQLScanner(bytes)
        var tokens: [(kind: SQLScanner.Kind, text: String)] = []
        var text = ""
        var end = 0
        var hasBlanks = false
        while let token = scanner.next() {
            if end > 0, token.range.lowerBound > end { hasBlanks = true }
            text += String(decoding: bytes[end..<token.range.lowerBound], as: UTF8.self)
            end = token.range.upperBound
            let written = String(decoding: bytes[token.range], as: UTF8.self)
            tokens.append((token.kind, token.kind == .word ? scanner.text(of: token) : written))
            text += Self.replacement(tokens[tokens.count - 1].text, token.kind) ?? written
        }
        callsFunctions = tokens.indices.contains { index in
            if tokens[index].kind == .word { return ["CURRENT_TIMESTAMP", "CURRENT_DATE", "CURRENT_TIME"].contains(tokens[index].text) }
            guard index > 0, tokens[index].kind == .symbol(UInt8(ascii: "(")) else { return false }
            return tokens[index - 1].kind == .word || tokens[index - 1].kind == .quotedName
        }
        let behindSign = ["+", "-"].contains(tokens.first?.text) ? 1 : 0
        isLiteral =
            !callsFunctions && !hasBlanks
            && tokens.dropFirst(behindSign).allSatisfy { $0.kind != .symbol($0.text.utf8.first ?? 0) || $0.text == "." }
        // A single name is a string literal, but not within parentheses.
        self.text = tokens.count == 1 && !callsFunctions ? reported : "(\(text)\n)"
    }

    /// Replaces the time keywords with functions, which SQLite accepts in a generated column, and removes the dependence on the time zone.
    private static func replacement(_ text: String, _ kind: SQLScanner.Kind) -> String? {
        switch (kind, kind == .string ? folded(text) : text) {
        case (.word, "CURRENT_TIMESTAMP"): "datetime('now')"
        case (.word, "CURRENT_DATE"): "date('now')"
        case (.word, "CURRENT_TIME"): "time('now')"
        case (.string, "'localtime'"), (.string, "'utc'"): "'+0 days'"
        default: nil
        }
    }
}

extension Value {
    /// The value as SQL text.
    package var literal: String {
        switch self {
        case .null: "NULL"
        case .integer(let number): number == .min ? "(-9223372036854775807 - 1)" : "\(number)"
        case .real(let number): number.isFinite ? "\(number)" : number > 0 ? "9e999" : "-9e999"
        case .text(let bytes): "CAST(\(Value.blob(bytes).literal) AS TEXT)"
        case .blob(let bytes): "x'" + bytes.map { ($0 < 16 ? "0" : "") + String($0, radix: 16) }.joined() + "'"
        }
    }
}

extension Affinity {
    /// A type that SQLite gives this affinity.
    package var typeName: String {
        switch self {
        case .integer: "INTEGER"
        case .text: "TEXT"
        case .blob: "BLOB"
        case .real: "REAL"
        case .numeric: "NUMERIC"
        }
    }

    var emptyValue: Value {
        switch self {
        case .integer, .numeric: .integer(0)
        case .text: .text([])
        case .blob: .blob([])
        case .real: .real(0)
        }
    }
}

/// The default VFS with its clock fixed at 1970-01-01 00:00:00. It is used only for in-memory databases.
private enum StoppedClock {
    static let vfs: String = {
        let name = "patina-stopped-clock"
        guard let system = sqlite3_vfs_find(nil) else { return "" }
        // Both allocations live until the process exits.
        let vfs = UnsafeMutablePointer<sqlite3_vfs>.allocate(capacity: 1)
        let characters = UnsafeMutableBufferPointer<CChar>.allocate(capacity: name.utf8.count + 1)
        _ = characters.initialize(from: name.utf8CString)
        vfs.initialize(to: system.pointee)
        vfs.pointee.pNext = nil
        vfs.pointee.zName = UnsafePointer(characters.baseAddress)
        vfs.pointee.xCurrentTime = { _, days in
            days?.pointee = 2_440_587.5
            return SQLITE_OK
        }
        vfs.pointee.xCurrentTimeInt64 = { _, milliseconds in
            milliseconds?.pointee = 210_866_760_000_000
            return SQLITE_OK
        }
        return sqlite3_vfs_register(vfs, 0) == SQLITE_OK ? name : ""
    }()
}
