import CSQLite

/// Works around a bug in SQLite's optimization `SQLITE_IndexedExpr`, which reads an expression or a virtual column from an index. For the
/// unmatched rows of a right or full join, it reads the value of another row. Other statements keep the optimization, because it makes some
/// of them much faster.
extension Connection {
    private static let indexedExpressions: UInt32 = 0x0100_0000
    /// The range ends at a version that is known to be correct. The bit is internal to SQLite, so it must not be set in unknown versions.
    private static let misreadsRightJoins = (3_040_000..<3_053_004).contains(sqlite3_libversion_number())

    /// Calls `sqlite3_prepare_v3`, and calls it again without the optimization if the statement has such a join.
    func compile(
        _ text: UnsafePointer<CChar>?, count: Int, flags: UInt32, into statement: inout OpaquePointer?, tail: inout UnsafePointer<CChar>?
    ) -> Int32 {
        if hasCompiledRightJoin { patina_sqlite3_disable_optimizations(handle, 0) }
        let code = sqlite3_prepare_v3(handle, text, Int32(clamping: count), flags, &statement, &tail)
        // SQLite may recompile the join whenever it runs, so the optimization stays off between these calls. That also affects other
        // statements that SQLite recompiles, such as those with `LIKE ?`.
        if hasCompiledRightJoin { patina_sqlite3_disable_optimizations(handle, Self.indexedExpressions) }
        guard code == SQLITE_OK, Self.misreadsRightJoins, let text, let end = tail,
            Self.hasRightJoin(UnsafeRawBufferPointer(start: text, count: end - text))
        else { return code }
        hasCompiledRightJoin = true
        patina_sqlite3_disable_optimizations(handle, Self.indexedExpressions)
        sqlite3_finalize(statement)
        return sqlite3_prepare_v3(handle, text, Int32(clamping: count), flags, &statement, &tail)
    }

    private static func hasRightJoin(_ text: UnsafeRawBufferPointer) -> Bool {
        func spells(_ word: StaticString, _ range: Range<Int>) -> Bool {
            range.count == word.utf8CodeUnitCount && range.allSatisfy { text[$0] | 0x20 == word.utf8Start[$0 - range.lowerBound] }
        }
        // This spares most statements the scanner and its copy of the text.
        guard text.indices.dropLast(3).contains(where: { text[$0] | 0x20 == UInt8(ascii: "j") && spells("join", $0..<$0 + 4) })
        else { return false }
        var scanner = SQLScanner(Array(text))
        // SQLite accepts up to three keywords before JOIN, in any order.
        var reach = 0
        while let token = scanner.next() {
            if reach > 0, spells("join", token.range) { return true }
            reach = spells("right", token.range) || spells("full", token.range) ? 3 : reach - 1
        }
        return false
    }
}
