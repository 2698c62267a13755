import PatinaCore
import PatinaSQLite

/// The CREATE TABLE text of a schema file, if `InPlaceRules` allow it to replace an existing table's.
package struct Redefinition {
    package let text: String

    private struct Generation: Equatable {
        let kind: ColumnShape.Kind
        @Bytewise var words: [String]
    }

    /// Nil when the table has to be rebuilt.
    package init?(of present: TableShape, as declared: TableShape) throws(StoreError) {
        let (before, after, defaults) = (NormalizedTable(present), NormalizedTable(declared), DefaultValues())
        guard declared.columns.count >= present.columns.count, before.keys === after.keys,
            Self.ownIndexes(present) === Self.ownIndexes(declared)
        else { return nil }
        func stored(_ column: ColumnShape, _ shape: TableShape, _ table: NormalizedTable) throws(StoreError) -> InPlaceRules.Column<
            Generation
        >? {
            guard let meaning = table.columns[folded(column.name)] else { return nil }
            return InPlaceRules.Column(
                affinity: shape.affinity(of: column), strictType: shape.isStrict ? meaning.type.joined(separator: " ") : nil,
                collation: meaning.collation, generation: Generation(kind: column.kind, words: meaning.generated),
                isNotNull: column.isNotNull, unwritten: try defaults.value(of: column, in: shape).value)
        }
        let rules = InPlaceRules(for: declared, capturableNames: Self.namesInExpressions(present), defaults)
        for (old, new) in zip(present.columns, declared.columns) {
            guard folded(old.name) === folded(new.name), let from = try stored(old, present, before),
                let to = try stored(new, declared, after),
                from.mayBecome(to), try rules.mayChangeDefault(of: old, to: new.defaultText, isInEveryRecord: false)
            else { return nil }
        }
        for new in declared.columns[present.columns.count...] {
            guard try rules.mayAppend(new, showing: defaults.value(of: new, in: declared).value) else { return nil }
        }
        let sql = Array(declared.sql.utf8)
        text = "CREATE TABLE \(quoted(present.name)) (\(String(decoding: sql[TableSyntax(sql).start...], as: UTF8.self))"
    }

    /// The words in generated columns and indexes.
    private static func namesInExpressions(_ shape: TableShape) -> BytewiseSet {
        let sql = Array(shape.sql.utf8)
        let generated = TableSyntax(sql).definitions.flatMap(\.clauses).filter { $0.kind == .generated }.map { Array(sql[$0.range]) }
        var names: BytewiseSet = []
        for text in generated + shape.createdIndexes.map({ Array(($0.sql ?? "").utf8) }) {
            let scanner = SQLScanner(text)
            let tokens = SQLScanner.tokens(of: text).drop { $0.kind != .symbol(UInt8(ascii: "(")) }
            for token in tokens where token.kind == .word || token.kind == .quotedName { names.insert(folded(scanner.name(of: token))) }
        }
        return names
    }

    /// The indexes that SQLite creates for constraints. It finds them by the order of the constraints.
    private static func ownIndexes(_ shape: TableShape) -> [[String]] {
        shape.indexes.filter { $0.origin != .created }.map { [folded($0.name), $0.entries] }
    }
}
