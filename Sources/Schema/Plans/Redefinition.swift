import PatinaCore
import PatinaSQLite

/// A new CREATE TABLE text that can replace an existing table's in `sqlite_schema` without rewriting its records or indexes.
///
/// SQLite does not check such a replacement, and a wrong one corrupts the table. So only these changes are allowed, and every other
/// change rebuilds the table:
///
/// 1. A CHECK or a foreign key is added, changed or removed.
/// 2. NOT NULL is removed, or gets another conflict clause.
/// 3. A type or a literal default is written differently, and has the same affinity or value.
/// 4. An ordinary column is appended whose default is read correctly from records that lack it.
package struct Redefinition {
    package let text: String

    /// Nil when the table has to be rebuilt.
    package init?(of present: TableShape, as declared: TableShape) throws(StoreError) {
        let (before, after, defaults) = (NormalizedTable(present), NormalizedTable(declared), DefaultValues())
        guard declared.columns.count >= present.columns.count, before.keys === after.keys,
            Self.ownIndexes(present) === Self.ownIndexes(declared)
        else { return nil }
        for (old, new) in zip(present.columns, declared.columns) {
            let name = folded(old.name)
            guard name === folded(new.name), old.kind == new.kind, old.isNotNull || !new.isNotNull,
                let oldMeaning = before.columns[name], let newMeaning = after.columns[name],
                oldMeaning.collation === newMeaning.collation, oldMeaning.generated === newMeaning.generated,
                present.isStrict ? oldMeaning.type === newMeaning.type : present.affinity(of: old) == declared.affinity(of: new),
                try defaults.value(of: old, in: present).value.isIdentical(to: defaults.value(of: new, in: declared).value)
            else { return nil }
            if old.defaultText === new.defaultText { continue }
            guard try defaults.suitsShortRecords(old, in: present), try defaults.suitsShortRecords(new, in: declared) else { return nil }
        }
        let usedNames = Self.namesInExpressions(present)
        for new in declared.columns[present.columns.count...] {
            guard new.kind == .ordinary, !usedNames.contains(folded(new.name)), try defaults.suitsShortRecords(new, in: declared) else {
                return nil
            }
        }
        let sql = Array(declared.sql.utf8)
        text = "CREATE TABLE \(quoted(present.name)) (\(String(decoding: sql[TableSyntax(sql).start...], as: UTF8.self))"
    }

    /// The words in generated columns and indexes. A new column with such a name would change what `"done"` or `true` means there.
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
