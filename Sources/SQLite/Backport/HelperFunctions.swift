import Glibc

/// The functions that exist only for SQL that Patina has rewritten. Clients may not call them.
///
/// SQLite's authorizer sees only the rewritten text, so the client's own text is checked here first. Stored schemas keep their calls.
package enum HelperFunctions {
    /// The functions that `DateRewriter` and `SQLRewriter` insert.
    static let ofRewrittenCalls: Set<String> = [
        DateRewriter.formatFunction, DateRewriter.modifierFunction, DateRewriter.resultFunction, CalendarFunctions.floorFunction,
        CalendarFunctions.partFunction, BackportedFunctions.textFunction, BackportedFunctions.validFunction,
    ]

    /// The function that the store adds to an INSERT to generate a missing primary key.
    package static let newKeyFunction = "__patina_new_key"

    /// Why a client's statement is refused; nil when it names none of them.
    package static func refusal(of sql: String) -> String? {
        let mayCall = sql.utf8.withContiguousStorageIfAvailable { mentionsPatina(UnsafeRawBufferPointer($0)) } ?? true
        return mayCall ? refusal(of: Array(sql.utf8)) : nil
    }

    /// The same for a statement of a schema file.
    package static func refusal(of text: [UInt8]) -> String? {
        guard text.withUnsafeBytes({ mentionsPatina($0) }) else { return nil }
        var scanner = SQLScanner(text)
        // A name counts even without a following parenthesis, because a rewritten `if(…)` would supply one.
        while let token = scanner.next() {
            guard token.kind == .word || token.kind == .quotedName else { continue }
            let name = folded(scanner.name(of: token))
            guard ofRewrittenCalls.contains(name) || name == newKeyFunction else { continue }
            return "the function \(name)() is not allowed: it is internal to Patina. "
                + "Call SQLite's functions instead, as in json_valid(x, flags) or date(x, '+1 month', 'floor')"
        }
        return nil
    }

    /// Whether the text contains `patina_` in any case, as all these names do. This lets nearly every statement skip the scan.
    private static func mentionsPatina(_ text: UnsafeRawBufferPointer) -> Bool {
        guard let start = text.baseAddress else { return false }
        var place = 6
        while place < text.count, let found = memchr(start + place, Int32(UInt8(ascii: "_")), text.count - place) {
            if strncasecmp((found - 6).assumingMemoryBound(to: CChar.self), "patina", 6) == 0 { return true }
            place = UnsafeRawPointer(found) - start + 1
        }
        return false
    }
}

extension AllowedSQL {
    /// The reason why a client may not call the function, or nil. SQLite passes the name in lower case.
    ///
    /// SQLite compiles the rewritten text, so `HelperFunctions` pass here. They are refused in the text that the client wrote.
    package static func refusal(of function: UnsafePointer<CChar>) -> String? {
        let name = String(cString: function)
        let isAllowed = functions.contains(name) || HelperFunctions.ofRewrittenCalls.contains(name) || hostedFunctions.contains(name)
        // The store copies the terms of a unique index into a client's upsert.
        return isAllowed || name == ExpressionFunctions.total ? nil : refusalText(name)
    }
}
