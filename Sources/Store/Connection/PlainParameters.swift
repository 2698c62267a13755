import CSQLite
import Glibc

extension PreparedStatement {
    /// Throws for a parameter behind which `SQLScanner` finds other tokens than SQLite does: `$a(')` is one name for SQLite, and in
    /// `?1e--` a comment begins. Whoever makes other statements of pieces of the text would run what nobody has judged.
    func demandPlainParameters(_ sql: String) throws(StoreError) {
        guard parameterCount > 0 else { return }
        let refusal = StoreError.statementRefused(
            message: "a parameter has parentheses or a byte order mark in its name, or a number and letters without a blank between them: "
                + "write ?1 or :name",
            sql: sql)
        for index in 1...parameterCount {
            guard let name = sqlite3_bind_parameter_name(handle, Int32(index)) else { continue }
            // A byte order mark is a letter here for SQLite. The scanner takes it for a blank, and what follows for a number.
            if strchr(name, Int32(UInt8(ascii: "("))) != nil || strstr(name, "\u{FEFF}") != nil { throw refusal }
        }
        let text = Array(sql.utf8)
        var scanner = SQLScanner(text)
        while let token = scanner.next() {
            guard token.kind == .number, token.range.lowerBound > 0, "?:@#".utf8.contains(text[token.range.lowerBound - 1]) else {
                continue
            }
            // Letters alone do no harm in a name such as `:1st`; behind a question mark they are the next word.
            let isNumbered = text[token.range.lowerBound - 1] == UInt8(ascii: "?")
            if text[token.range].contains(where: { isNumbered ? !(48...57).contains($0) : "+-.".utf8.contains($0) }) { throw refusal }
        }
    }
}
