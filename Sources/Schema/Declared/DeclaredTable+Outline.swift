import PatinaCore
import PatinaSQLite

extension DeclaredTable {
    /// A text from which hosts compute a hash to compare their tables. All releases must produce the same text.
    ///
    /// It covers the names of the table, its columns and its indexes, and what decides which values they store. It ignores ids, order and
    /// spelling, because hosts with the same schema files can differ in those. It also ignores foreign keys, which have no effect in files.
    package var outline: String {
        var parts = columns.map { column -> String in
            let fields: [String] = [
                "column", folded(column.name), "\(affinity(of: column))", "\(column.isNotNull || primaryKey.containsBytewise(column.id))",
                Self.plain(column.defaultSQL ?? "NULL"), folded(column.collation ?? "binary"),
                column.generated.map { Self.plain(sql(of: $0.expression)) } ?? "",
            ]
            return fields.joined(separator: " ")
        }
        parts += indexes.map { index -> String in
            let terms = index.terms.map { Self.plain(sql(of: $0.expression)) + ($0.isDescending ? " desc" : "") }
            let predicate = index.predicate.map { Self.plain(sql(of: $0)) } ?? ""
            return "index \(folded(index.name)) \(terms.joined(separator: ",")) \(predicate)"
        }
        for case .check(let expression) in constraints.map(\.kind) { parts.append("check \(Self.plain(sql(of: expression)))") }
        parts.sort { $0.utf8.lexicographicallyPrecedes($1.utf8) }
        let key = keyColumns.map { folded($0.name) }.joined(separator: ",")
        return (["\(folded(name)) \(key) \(isStrict)"] + parts).joined(separator: "\n")
    }

    package var outlineHash: Fingerprint {
        var hasher = Fingerprint.Hasher(seed: 0x7363_6865)
        hasher.combine(Array(outline.utf8))
        return hasher.finish()
    }

    /// SQL without its comments, parentheses and identifier quotes, and in lower case outside its strings.
    private static func plain(_ sql: String) -> String {
        let bytes = Array(sql.utf8)
        let scanner = SQLScanner(bytes)
        return SQLScanner.tokens(of: bytes).map { $0.kind == .string ? scanner.text(of: $0) : folded(scanner.name(of: $0)) }
            .filter { $0 != "(" && $0 != ")" }.joined(separator: " ")
    }
}
