import PatinaSQLite

/// A parsed statement that changes the shared schema. `Sources/Schema/schema-records.md` describes the dialect.
package struct DDLStatement: Hashable, Sendable {
    enum Command: Hashable, Sendable {
        case createTable(WrittenTable, ifNotExists: Bool)
        case dropTable(String, ifExists: Bool, cascades: Bool)
        case alterTable(String, ifExists: Bool, [TableAlteration])
        case createIndex(WrittenIndex, ifNotExists: Bool)
        case dropIndex(String, ifExists: Bool)
        case renameIndex(String, ifExists: Bool, to: String)
        case annotateIndex(String, ifExists: Bool, AnnotationChange)
    }

    let command: Command
    /// The statement as written, without its semicolon.
    package let text: String

    /// True if the first statement at or after `start` begins with CREATE, ALTER or DROP.
    package static func isDDL(_ sql: [UInt8], from start: Int = 0) -> Bool {
        var scanner = SQLScanner(sql, from: start)
        var first = scanner.next()
        while first?.kind == .symbol(UInt8(ascii: ";")) { first = scanner.next() }
        guard let first, first.kind == .word, [0x61, 0x63, 0x64].contains(sql[first.range.lowerBound] | 0x20) else { return false }
        return ["CREATE", "ALTER", "DROP"].contains(scanner.text(of: first))
    }

    /// Parses the first statement at or after `start`. `end` is the offset behind its semicolon, or the end of the text.
    package static func parse(_ sql: [UInt8], from start: Int = 0) throws(DDLError) -> (statement: DDLStatement, end: Int) {
        var parser = DDLParser(try DDLTokens(sql, from: start))
        try parser.tokens.checkCharacters()
        return (DDLStatement(command: try parser.command(), text: parser.tokens.text), parser.tokens.end)
    }

    /// Parses a text of exactly one statement.
    package init(_ sql: String) throws(DDLError) {
        let bytes = Array(sql.utf8)
        let (statement, end) = try Self.parse(bytes)
        guard try DDLTokens(bytes, from: end).isAtEnd else { throw DDLError(.syntax, "expected one statement, but found several") }
        self = statement
    }

    private init(command: Command, text: String) { (self.command, self.text) = (command, text) }
}

enum TableAlteration: Hashable, Sendable {
    case rename(to: String)
    case addColumn(WrittenColumn, [WrittenConstraint], ifNotExists: Bool)
    case dropColumn(String, ifExists: Bool, cascades: Bool)
    case alterColumn(String, ColumnAlteration)
    case addConstraint(WrittenConstraint)
    case dropConstraint(String, ifExists: Bool)
    case renameConstraint(String, to: String)
    case annotateConstraint(String, AnnotationChange)
    case annotate(AnnotationChange)
}

enum ColumnAlteration: Hashable, Sendable {
    case rename(to: String)
    case type(String, collation: String?)
    case defaultSQL(String?)
    case notNull(Bool)
    case annotate(AnnotationChange)
}

struct AnnotationChange: Hashable, Sendable {
    let key: String
    /// Nil removes the annotation.
    let value: String?
}

/// A CREATE TABLE whose names are not yet bound to ids.
struct WrittenTable: Hashable, Sendable {
    var name: String
    var columns: [WrittenColumn] = []
    /// Includes the constraints that were written on a column.
    var constraints: [WrittenConstraint] = []
    var isStrict = false
    var isWithoutRowid = false
    var annotations: [Annotation] = []
}

struct WrittenColumn: Hashable, Sendable {
    /// Has no id, fill or generated expression yet.
    var column: DeclaredColumn
    var generated: WrittenExpression?
    var isStored = false
}

struct WrittenTerm: Hashable, Sendable {
    var expression: WrittenExpression
    var isDescending = false
    var collation: String?
}

struct WrittenIndex: Hashable, Sendable {
    var name: String
    var table: String
    var terms: [WrittenTerm]
    var isUnique: Bool
    var predicate: WrittenExpression?
    var annotations: [Annotation] = []
}

struct WrittenConstraint: Hashable, Sendable {
    enum Kind: Hashable, Sendable {
        case primaryKey([WrittenTerm], isAutoincrement: Bool)
        case unique([WrittenTerm])
        case check(WrittenExpression)
        /// Has names in the place of ids. Without parent columns it refers to the primary key.
        case foreignKey(DeclaredForeignKey)
    }

    var name: String?
    var kind: Kind
    var isOnColumn: Bool
    var conflictAction: String?
    var annotations: [Annotation] = []
}
