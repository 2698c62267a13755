import PatinaCore
import Synchronization

/// Keeps clients' statements from noticing that a table differs from its declaration (`Sources/Store/schema-rules.md`, "Statements that
/// wait"). The writer publishes the differences before it commits them, and any thread can read them.
package final class DefinitionGate: Sendable {
    private let gaps = Mutex<[DefinitionGap]>([])
    /// Spares statements the lock while there are no gaps.
    private let isOpen = Atomic(true)

    package var current: [DefinitionGap] { isOpen.load(ordering: .sequentiallyConsistent) ? [] : gaps.withLock { $0 } }

    func publish(_ new: [DefinitionGap]) {
        gaps.withLock { $0 = new }
        isOpen.store(new.isEmpty, ordering: .sequentiallyConsistent)
    }
}

/// What a table lacks of its declaration, as far as a statement can tell. All names are folded.
package struct DefinitionGap: Equatable, Sendable {
    package enum Cause: Equatable, Sendable {
        case rebuild
        case failedRebuild
        /// With a description of the object, such as `constraint "positive"`.
        case outdatedExpression(String)
    }

    /// The table's name, for reports.
    @Bytewise package var table: String
    package var cause: Cause
    /// The names of the table, before and after.
    var names: BytewiseSet
    /// Every use of the table is affected.
    var isTotal = false
    /// The columns whose values or positions differ.
    var changed: BytewiseSet = []
    /// The columns with a condition that is not enforced.
    var checked: BytewiseSet = []
    /// The columns whose defaults differ.
    @Bytewise var defaulted: [String] = []
    /// The tables whose writes check or change its rows through foreign keys.
    var linked: BytewiseSet = []

    fileprivate func affects(_ statement: StatementOutline) -> Bool {
        if !linked.isDisjoint(with: statement.inserted + statement.updated + statement.deleted) { return true }
        guard !names.isDisjoint(with: statement.tables) else { return false }
        if isTotal || !changed.isDisjoint(with: statement.names) || statement.hasAllColumns && !changed.isEmpty { return true }
        if !names.isDisjoint(with: statement.inserted) {
            let listed = statement.insertedColumns
            if !checked.isEmpty || listed == nil && !changed.isEmpty || !defaulted.allSatisfy({ listed?.contains($0) == true }) {
                return true
            }
        }
        return !names.isDisjoint(with: statement.updated) && !checked.isDisjoint(with: statement.names)
    }
}

extension [DefinitionGap] {
    /// Throws `StoreError.rebuildPending` if the statement has to wait, or another error if waiting would not help.
    @inline(__always)
    package func admit(_ statement: Statement) throws(StoreError) {
        if !isEmpty, let refusal = refusal(of: statement) { throw refusal }
    }

    package func refusal(of statement: Statement) -> StoreError? {
        guard !isEmpty else { return nil }
        let outline = StatementOutline(statement.sql)
        let causes = filter { $0.affects(outline) }.map(\.cause)
        if causes.contains(.failedRebuild) { return .rebuildFailed }
        return causes.isEmpty ? nil : causes.allSatisfy { $0 == .rebuild } ? .rebuildPending : .outdatedExpression
    }
}

/// What the text of a statement shows of the tables and columns that it uses. SQLite cannot tell, because it cannot compile a statement
/// that uses a column which a rebuild adds. A name counts for every column that has it.
private struct StatementOutline {
    private static let beforeTable: Set<String> = [
        "FROM", "JOIN", "INTO", "UPDATE", "IN", "ABORT", "FAIL", "IGNORE", "REPLACE", "ROLLBACK",
    ]
    private static let beforeStar: Set<String> = ["SELECT", "DISTINCT", "ALL", "RETURNING", ",", "."]

    var names: [String] = []
    /// The names that stand where a table may.
    var tables: [String] = []
    /// It uses columns without naming them.
    var hasAllColumns = false
    /// The tables that it writes.
    var (inserted, updated, deleted) = ([String](), [String](), [String]())
    /// The column list of an INSERT.
    var insertedColumns: BytewiseSet?

    init(_ sql: String) {
        let text = Array(sql.utf8)
        let (scanner, tokens) = (SQLScanner(text), SQLScanner.tokens(of: text))
        // Keywords and symbols only, so that a quoted name is not taken for one.
        let words = tokens.map { $0.kind == .quotedName || $0.kind == .string ? "" : scanner.text(of: $0) }
        func word(_ place: Int) -> String { words.indices.contains(place) ? words[place] : "" }
        func name(_ place: Int) -> String { place < tokens.count ? folded(scanner.name(of: tokens[place])) : "" }
        func table(at place: Int) -> Int { word(place + 1) == "." ? place + 2 : place }
        let isPragma = words.contains { $0 == "PRAGMA" || $0.hasPrefix("PRAGMA_") }
        hasAllColumns = isPragma || words.contains("NATURAL")
        let firstFrom = words.firstIndex(of: "FROM") ?? words.count
        func mayBeTable(_ place: Int) -> Bool {
            let before = word(place - 1)
            if before == "." { return place > 1 && name(place - 2) == "main" }
            return isPragma || Self.beforeTable.contains(before) || place > firstFrom && (before == "," || before == "(")
        }
        for (place, token) in tokens.enumerated() {
            let isName = token.kind == .word || token.kind == .quotedName
            if isName || token.kind == .string && (isPragma || word(place - 1) == ".") { names.append(name(place)) }
            if isName || token.kind == .string, mayBeTable(place) { tables.append(name(place)) }
            switch words[place] {
            case "*" where Self.beforeStar.contains(word(place - 1)): hasAllColumns = true
            case "DELETE": deleted.append(name(table(at: place + 2)))
            case "UPDATE": updated.append(name(table(at: word(place + 1) == "OR" ? place + 3 : place + 1)))
            case "INTO":
                let target = table(at: place + 1)
                let list = word(target + 1) == "AS" ? target + 3 : target + 1
                inserted.append(name(target))
                guard word(list) == "(", let end = words[list...].firstIndex(of: ")") else { break }
                insertedColumns = BytewiseSet((list + 1..<end).map(name))
            default: break
            }
        }
    }
}

/// The messages name no table, because the statement's token may have no right on it.
extension StoreError {
    package static let rebuildPending = busy(
        message: "a table that the statement uses is still being rebuilt for a schema change: retry shortly")
    package static let rebuildFailed = busy(
        message: "the statement needs a schema change that has failed on this host: see `patina schema status`, or use another host")
    package static let outdatedExpression = StoreError(
        StoreErrorDetail(.unsupported),
        "the statement needs a constraint, index or generated column that was created for another type of a column: "
            + "`patina status` names it. Drop it, and create it again")
}
