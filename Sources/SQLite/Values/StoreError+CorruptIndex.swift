import CSQLite

/// Recognises SQLite's error for an index that does not match its table.
extension StoreError {
    /// SQLITE_CORRUPT_INDEX, a macro that Swift does not see.
    static let corruptIndexCode = SQLITE_CORRUPT | 3 << 8

    package static func corruptIndex(in database: String, sql: String?) -> StoreError {
        .sqlite(code: corruptIndexCode, message: "\(database): an index does not match its table", sql: sql)
    }

    /// True when an index lacks the entry of a row, or has one without a row. The tables are intact, so a rebuild fixes it.
    package var isCorruptIndex: Bool { if case .sqlite(Self.corruptIndexCode, _, _) = self { true } else { false } }
}
