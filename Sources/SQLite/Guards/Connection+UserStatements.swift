/// Validates, compiles and caches the statements of clients.
extension Connection {
    /// Returns a client's statement from the cache, or checks and compiles it. Return it with `recycle` after resetting it.
    package func userStatement(_ sql: String) throws(StoreError) -> PreparedStatement {
        interrupter.boundPatterns(for: sql)
        if let known = cachedUserStatement(sql) { return known }
        if let place = sql.utf8.firstIndex(of: 0) {
            let offset = sql.utf8.distance(from: sql.startIndex, to: place)
            throw .statementRefused(
                message:
                    "the statement has a NUL character after \(offset) bytes, where SQLite would stop reading: remove it, or "
                    + "pass the value as a parameter", sql: sql)
        }
        if let reason = HelperFunctions.refusal(of: sql) { throw .statementRefused(message: reason, sql: sql) }
        let (statement, rest) = try prepareForClient(sql)
        guard let statement else { throw .statementRefused(message: "the statement is empty", sql: sql) }
        guard rest.allSatisfy({ " \t\r\n;".utf8.contains($0) }) else {
            // A trailing comment is allowed, but a second statement is not.
            let (second, _) = try prepare(String(decoding: rest, as: UTF8.self), persistent: false)
            if second != nil { throw .statementRefused(message: "more than one statement in one string", sql: sql) }
            return statement
        }
        return statement
    }

    private func prepareForClient(_ sql: String) throws(StoreError) -> (PreparedStatement?, rest: [UInt8]) {
        do throws(StoreError) {
            if DateRewriter.mayBe(in: sql), let calls = try SQLRewriter.fit(Array(sql.utf8)) {
                // If the rewritten text does not compile, the error should refer to the original.
                if let (statement, rest) = try? prepare(String(decoding: calls.text, as: UTF8.self), persistent: true) {
                    statement?.rewrittenCalls = calls.changes
                    return (statement, rest)
                }
                let written = try prepare(sql, persistent: true)
                // The original compiles, but SQLite would return NULL for an unsupported modifier.
                _ = try DateRewriter(Array(sql.utf8))
                return written
            }
            return try prepare(sql, persistent: true)
        } catch {
            throw AllowedSQL.explained(error)
        }
    }
}
