extension Connection {
    /// A statement of a user, from the cache or compiled. Give it back with `recycle` when it has been reset.
    package func userStatement(_ sql: String) throws(StoreError) -> PreparedStatement {
        interrupter.boundPatterns(for: sql)
        if let known = cachedUserStatement(sql) { return known }
        if let place = sql.utf8.firstIndex(of: 0) {
            let offset = sql.utf8.distance(from: sql.startIndex, to: place)
            throw .statementRefused(
                message:
                    "the statement has a NUL character after \(offset) bytes, where it would end for SQLite: remove it, "
                    + "or give the value as a parameter", sql: sql)
        }
        if let reason = HelperFunctions.refusal(of: sql) { throw .statementRefused(message: reason, sql: sql) }
        let (statement, rest) = try prepareForClient(sql)
        guard let statement else { throw .statementRefused(message: "the statement is empty", sql: sql) }
        guard rest.allSatisfy({ " \t\r\n;".utf8.contains($0) }) else {
            // A comment behind the statement is fine; a second statement is not.
            let (second, _) = try prepare(String(decoding: rest, as: UTF8.self), persistent: false)
            if second != nil { throw .statementRefused(message: "more than one statement in one string", sql: sql) }
            return statement
        }
        return statement
    }

    private func prepareForClient(_ sql: String) throws(StoreError) -> (PreparedStatement?, rest: [UInt8]) {
        do throws(StoreError) {
            if DateCalls.mayBe(in: sql), let calls = try NewerCalls.fit(Array(sql.utf8)) {
                // What SQLite does not take is judged as it was written.
                if let (statement, rest) = try? prepare(String(decoding: calls.text, as: UTF8.self), persistent: true) {
                    statement?.rewrittenCalls = calls.changes
                    return (statement, rest)
                }
                let written = try prepare(sql, persistent: true)
                // There SQLite would say NULL to a modifier that it does not know.
                _ = try DateCalls(Array(sql.utf8))
                return written
            }
            return try prepare(sql, persistent: true)
        } catch {
            throw AllowedSQL.explained(error)
        }
    }
}
