import CSQLite
import PatinaCore

/// Folds the case of a name as SQLite does for comparisons: only ASCII letters become lower case.
package func folded(_ name: String) -> String {
    guard name.utf8.contains(where: { (65...90).contains($0) }) else { return name }
    return String(decoding: name.utf8.map { (65...90).contains($0) ? $0 | 0x20 : $0 }, as: UTF8.self)
}

/// Maps names to their indexes, ignoring case as SQLite does. The declared form is found with a single lookup.
package struct NameIndex {
    private var numbers: BytewiseDictionary<Int> = [:]

    package init(_ names: [String]) {
        for (number, name) in names.enumerated() {
            numbers[folded(name)] = number
            numbers[name] = number
        }
    }

    package subscript(name: String) -> Int? { numbers[name] ?? numbers[folded(name)] }
}

/// A name as SQL text, in quotes only where it needs them.
package func quotedIfNeeded(_ name: String) -> String {
    let isPlain = name.utf8.allSatisfy { (48...57).contains($0) || (65...90).contains($0) || (97...122).contains($0) || $0 == 95 }
    let isWord = isPlain && !(48...57).contains(name.utf8.first ?? 48) && sqlite3_keyword_check(name, Int32(name.utf8.count)) == 0
    return isWord ? name : quoted(name)
}

/// Quotes an identifier for SQL.
package func quoted(_ identifier: String) -> String { enclosed(identifier, in: UInt8(ascii: "\"")) }

/// Quotes a string literal, for places where SQL allows no parameter.
package func quotedText(_ text: String) -> String { enclosed(text, in: UInt8(ascii: "'")) }

/// Encloses a text in quotes. It works on bytes, as SQLite does: a quote followed by a combining mark is not a `Character` of its own.
private func enclosed(_ text: String, in quote: UInt8) -> String {
    let inner = text.utf8.contains(quote) ? text.utf8.flatMap { $0 == quote ? [quote, quote] : [$0] } : Array(text.utf8)
    return String(decoding: [quote] + inner + [quote], as: UTF8.self)
}
