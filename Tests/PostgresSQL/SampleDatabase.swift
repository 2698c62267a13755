import Foundation
import PatinaCore
import PatinaPostgresSQL
import PatinaPostgresTypes
import PatinaSQLite

@testable import PatinaStore

/// An in-memory SQLite database with the tables and rows of `Vectors/schema.sql`, on which translated statements run.
final class SampleDatabase: RelationScope {
    static let vectors = URL(filePath: #filePath).deletingLastPathComponent().appending(path: "Vectors")

    let library = FunctionLibrary.standard
    let context = FunctionContext()
    let connection: Connection
    var relations: [Relation] = []

    init() throws {
        connection = try Connection.unguarded()
        try HostedFunctions.install(on: connection)
        let script = try String(contentsOf: Self.vectors.appending(path: "schema.sql"), encoding: .utf8)
        for line in script.split(separator: "\n").map(String.init) {
            if line.hasPrefix("CREATE") { try create(line) } else { _ = try rows(translate(line)) }
        }
    }

    deinit { connection.close() }

    private func create(_ text: String) throws {
        let node = try ParseTree(text).statements[0].node
        let name = node.node("relation")?.string("relname") ?? ""
        var relation = Relation(oid: 20_000 + UInt32(relations.count), schema: "public", name: name, source: .table, columns: [])
        var definitions: [String] = []
        for element in node.nodes("tableElts") {
            let type = try PostgresType(typeName: element.child("typeName"), FunctionContext())
            let declared = try StoredType.declaration(of: type)
            var column = RelationColumn(
                name: element.string("colname") ?? "", number: relation.columns.count + 1,
                stored: StoredType(declared: declared, annotated: type))
            for constraint in element.nodes("constraints") {
                let kind = constraint.string("contype")
                if kind == "CONSTR_PRIMARY" {
                    relation.keys = [Relation.Key(name: name + "_pkey", columns: [column.name], isPrimary: true, isPhysical: true)]
                    column.isIndexed = true
                }
                if let value = constraint.node("raw_expr") {
                    column.defaultValue = .postgres(value.decimalValue ?? String(value.integerValue ?? 0))
                } else {
                    column.isNotNull = true
                }
            }
            relation.columns.append(column)
            definitions.append("\(column.name) \(declared)\(column.isNotNull ? " NOT NULL" : "")\(column.isIndexed ? " PRIMARY KEY" : "")")
        }
        relations.append(relation)
        try connection.execute("CREATE TABLE \(name) (\(definitions.joined(separator: ", ")))")
    }

    func relation(schema: String?, name: String) -> Relation? { relations.first { $0.name == name && (schema ?? $0.schema) == $0.schema } }

    var translator: Translator { Translator(scope: self, context: context) }

    func translate(_ text: String) throws -> TranslatedStatement {
        try translator.translate(ParseTree(text).statements[0].node, parameterTypes: [])
    }

    func rows(_ statement: TranslatedStatement, prefix: String = "") throws -> [[Value]] {
        if let error = statement.planningError { throw error }
        let binding = FunctionBinding(StatementFunctions(statement.functions, shortcuts: statement.shortcuts, context))
        for sql in statement.preceding {
            let stage = try connection.prepareUncached(sql)
            if statement.bindCount > 0 { try stage.bind(1, binding.handle) }
            while try stage.step() {}
        }
        let prepared = try connection.prepareUncached(prefix + statement.sql)
        defer { prepared.reset() }
        if statement.bindCount > 0 { try prepared.bind(1, binding.handle) }
        var rows: [[Value]] = []
        do {
            while try prepared.step() { rows.append((0..<prepared.columnCount).map(prepared.value)) }
        } catch {
            throw binding.failure ?? error
        }
        return rows
    }

    /// The answer in the form that `scripts/record_postgres_queries.py` writes. The statement's changes are rolled back.
    func answer(_ text: String) throws -> [String] {
        try connection.execute("BEGIN")
        defer { connection.rollBack() }
        do {
            let statement = try translate(text)
            let columns = statement.columns ?? []
            let heading =
                "(" + columns.map { "\($0.name) \($0.type.typmod < 0 ? $0.type.description : $0.type.sqlName)" }.joined(separator: ", ")
                + ")"
            if text.contains("$") {
                _ = try connection.prepareUncached(statement.sql)
                return [heading, "parameters " + statement.parameterTypes.map(\.description).joined(separator: ", ")]
            }
            let lines = try rows(statement).map { row in
                let cells = try zip(columns, row).map {
                    $1 == .null ? "NULL" : String(decoding: try $0.type.text($1, context), as: UTF8.self)
                }
                return "[" + cells.joined(separator: " | ") + "]"
            }
            let before = text.range(of: "ORDER BY", options: .backwards).map { text[..<$0.lowerBound] }
            let isOrdered = before.map { part in part.count { $0 == "(" } == part.count { $0 == ")" } } ?? false
            let count = statement.command != .select ? Int(try connection.integer("SELECT changes()")) : lines.count
            return [heading] + (isOrdered ? lines : lines.sorted()) + [statement.tag(rows: count)]
        } catch let error as PostgresError {
            return ["error \(error.code)" + (error.position.map { " at \($0)" } ?? "")]
        }
    }
}
