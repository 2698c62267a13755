import PatinaCore

/// Runs SQLite's integrity check and filters out its false positives. In WITHOUT ROWID tables, some versions (such as 3.40.1) check a value
/// by the type of its column's DEFAULT, and report a "TEXT value" where there is a number.
struct IntegrityCheck {
    /// The most findings that are reported.
    private static let limit = 10

    private let connection: Connection
    private let pragma: String
    /// The verdicts on type complaints, by their text, which names the column but not the row.
    private var verified: BytewiseDictionary<Bool> = [:]

    /// The error that an index or a generated column raised for some row. It may end the check of the rows, but not of the pages.
    private(set) var expressionError: StoreError?

    init(_ connection: Connection, comparesIndexes: Bool = true) {
        (self.connection, pragma) = (connection, comparesIndexes ? "integrity_check" : "quick_check")
    }

    /// Returns up to ten findings.
    mutating func run() throws(StoreError) -> [String] {
        let (found, isCut) = try run(limit: Self.limit)
        // False positives may have displaced real findings, so the check runs again without a limit. They are about rows, so the pages are
        // intact.
        return isCut ? try run(limit: Int(Int32.max)).found : found
    }

    /// Checks table by table, and skips those that need a function or a collation of another program.
    private mutating func runForEachTable() throws(StoreError) -> [String] {
        let names = try connection.prepareUncached("SELECT name FROM sqlite_schema WHERE type = 'table' AND rootpage > 0 ORDER BY name")
        var found: [String] = []
        while found.count < Self.limit, try names.step() {
            guard let check = try connection.prepareIfPossible("PRAGMA \(pragma)(\(quotedText(names.text(0))))") else { continue }
            found += try run(check, limit: Self.limit).found
        }
        return Array(found.prefix(Self.limit))
    }

    private mutating func run(limit: Int) throws(StoreError) -> (found: [String], isCut: Bool) {
        guard let check = try connection.prepareIfPossible("PRAGMA \(pragma)(\(limit))") else { return (try runForEachTable(), false) }
        return try run(check, limit: limit)
    }

    private mutating func run(_ check: PreparedStatement, limit: Int) throws(StoreError) -> (found: [String], isCut: Bool) {
        var (found, count): ([String], Int) = ([], 0)
        defer { check.reset() }
        while found.count < Self.limit {
            do throws(StoreError) { guard try check.step() else { break } } catch {
                guard error.isRefusedValue else { throw error }
                expressionError = error
                break
            }
            let message = check.text(0)
            if message == "ok" { continue }
            count += 1
            if try isTrue(message) { found.append(message) }
        }
        return (found, count == limit && found.count < count)
    }

    private mutating func isTrue(_ message: String) throws(StoreError) -> Bool {
        if let known = verified[message] { return known }
        guard let violation = try IntegrityViolation(message, connection) else { return true }
        if violation.isOfExpression { expressionError = .statementRefused(message: message, sql: "") }
        let isTrue = violation.isOfExpression ? false : try violation.isTrue(connection)
        verified[message] = isTrue
        return isTrue
    }
}

/// A finding such as `TEXT value in table.column`, which claims that a value's type does not fit its column.
private struct IntegrityViolation {
    private let kind: String
    private let table: TableShape
    private let column: ColumnShape

    /// Returns nil for other findings.
    init?(_ message: String, _ connection: Connection) throws(StoreError) {
        let separator = " value in "
        guard let place = message.firstRange(of: separator) else { return nil }
        kind = String(message[..<place.lowerBound])
        let names = message[place.upperBound...]
        // Either name may contain dots.
        for point in names.indices where names[point] == "." {
            guard let table = try connection.shape(of: String(names[..<point])),
                let column = table.column(named: String(names[names.index(after: point)...]))
            else { continue }
            (self.table, self.column) = (table, column)
            return
        }
        return nil
    }

    /// The value is what the column's expression gives, and so no damage. A virtual column has no stored value that could be damaged, and
    /// SQLite before 3.51 stored generated values of any type in a STRICT table.
    var isOfExpression: Bool {
        let isType = kind.hasPrefix("non-")
        return column.kind == .storedGenerated ? isType : column.kind != .ordinary && (isType || kind == "NULL")
    }

    func isTrue(_ connection: Connection) throws(StoreError) -> Bool {
        let types: String
        switch kind {
        case "NULL": types = "= 'null'"
        case "NUMERIC": types = "IN ('integer', 'real')"
        case "TEXT": types = "= 'text'"
        default:
            let own = ["INT": "integer", "INTEGER": "integer", "REAL": "real", "TEXT": "text", "BLOB": "blob"][column.type.uppercased()]
            guard kind == "non-\(column.type)", let own else { return true }
            types = "NOT IN ('\(own)', 'null')"
        }
        let name = quoted(column.name)
        let values = try connection.prepareUncached("SELECT \(name) FROM \(quoted(table.name)) WHERE typeof(\(name)) \(types)")
        defer { values.reset() }
        let affinity = table.affinity(of: column)
        while try values.step() {
            // A numeric column may hold text, unless that text looks like a number.
            if kind != "TEXT" || !affinity.keepsUnchanged(values.value(0)) { return true }
        }
        return false
    }
}
