import PatinaCore
import PatinaSQLite

/// Collects the violations found in schema files, and the replacement for each refused statement.
struct SchemaDiagnostics {
    /// A statement of a file.
    struct Place: Hashable, Comparable {
        var source: Int
        var statement: Int

        static func < (left: Place, right: Place) -> Bool { (left.source, left.statement) < (right.source, right.statement) }
    }

    let sources: [SchemaSource]
    private var violations: [SchemaRefusal.Violation] = []
    /// For each violation, the index of its file.
    private var violationSources: [Int] = []
    private var rewrites: [(place: Place, rewrite: SchemaRefusal.Rewrite)] = []
    /// The replacement text of statements; empty to remove one.
    private var replacements: [Place: String] = [:]

    init(_ files: [SchemaFile]) { sources = files.map { SchemaSource($0) } }

    // MARK: Statements

    func statement(_ place: Place) -> SchemaStatement { sources[place.source].statements[place.statement] }
    func text(_ place: Place) -> [UInt8] { Array(sources[place.source].text[statement(place).range]) }
    func file(of place: Place) -> String { sources[place.source].path }
    /// - Parameter offset: a byte offset within the statement.
    func line(of place: Place, offset: Int = 0) -> Int { sources[place.source].line(at: statement(place).range.lowerBound + offset) }

    /// Runs a statement. False when SQLite refuses it, which is then a violation.
    mutating func run(_ text: [UInt8], at place: Place, table: String?, _ scratch: ScratchSchema) throws(StoreError) -> Bool {
        do throws(StoreError) {
            // The file's own text: after an ALTER TABLE, `text` is the rewritten one.
            if let reason = HelperFunctions.refusal(of: self.text(place)) { throw .statementRefused(message: reason, sql: "") }
            try scratch.run(text)
            return true
        } catch {
            if error.isFatal { throw error }
            let offset = scratch.connection.errorOffset.map { min($0, statement(place).range.count) } ?? 0
            refuse(place, offset: offset, table: table, error.description)
            return false
        }
    }

    // MARK: Errors

    mutating func refuse(_ place: Place, offset: Int = 0, table: String? = nil, _ message: String) {
        refuse(source: place.source, line: line(of: place, offset: offset), table: table, message)
    }

    mutating func refuse(source: Int, line: Int, table: String? = nil, _ message: String) {
        violations.append(SchemaRefusal.Violation(file: sources[source].path, line: line, table: table, message: message))
        violationSources.append(source)
    }

    mutating func refuseLookalikes(_ place: Place) {
        let table = statement(place).kind == .createTable ? statement(place).name : nil
        for lookalike in Lookalike.all(in: text(place)) {
            refuse(place, offset: lookalike.offset, table: table, lookalike.message)
            violations[violations.count - 1].isLookalike = true
        }
    }

    mutating func remove(_ place: Place) { replacements[place] = "" }

    /// Records a replacement for a statement, unless it has the same tokens.
    mutating func replace(_ place: Place, by new: String, table: String) {
        guard SQLScanner.words(of: Array(new.utf8)) !== SQLScanner.words(of: text(place)) else { return }
        replacements[place] = new
        rewrites.append((place, SchemaRefusal.Rewrite(file: file(of: place), line: line(of: place), table: table, text: new + ";")))
    }

    /// Nil when nothing is wrong.
    var refusal: SchemaRefusal? {
        if violations.isEmpty { return nil }
        let order = violations.indices.sorted {
            (violationSources[$0], violations[$0].line, $0) < (violationSources[$1], violations[$1].line, $1)
        }
        return SchemaRefusal(violations: order.map { violations[$0] }, rewrites: rewrites.sorted { $0.place < $1.place }.map(\.rewrite))
    }

    var repairedFiles: [SchemaFile] {
        sources.enumerated().map { number, source in
            SchemaFile(path: source.path, text: source.replacing { replacements[Place(source: number, statement: $0)] })
        }
    }
}
