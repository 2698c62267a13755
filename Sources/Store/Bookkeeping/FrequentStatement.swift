/// The bookkeeping statements that run in every transaction or version lookup. A connection finds them by number, without hashing the SQL.
enum FrequentStatement: Int {
    case enlist, insertVersion, replaceVersion, dropRanges, putRange, addSite
    case anyThinVersion, completeRanges, versionsBehind, lastRange, partialVersions, versionsInRange

    var sql: String {
        switch self {
        case .enlist: "DELETE FROM __patina_savepoints"
        case .insertVersion: "INSERT OR IGNORE INTO __patina_versions VALUES (?1, ?2, ?3, ?4, ?5)"
        case .replaceVersion: "INSERT OR REPLACE INTO __patina_versions VALUES (?1, ?2, ?3, ?4, ?5)"
        case .dropRanges: "DELETE FROM __patina_ledger WHERE site = ?1 AND first > ?2 AND first <= ?3"
        case .putRange: "INSERT OR REPLACE INTO __patina_ledger VALUES (?1, ?2, ?3)"
        case .addSite: "INSERT INTO __patina_sites (ordinal, actor) VALUES (?1, ?2)"
        case .anyThinVersion: "SELECT 1 FROM __patina_thin LIMIT 1"
        case .completeRanges:
            """
            SELECT first, last FROM __patina_ledger WHERE site = ?1 AND first <= ?3
            AND first >= coalesce((SELECT max(first) FROM __patina_ledger WHERE site = ?1 AND first <= ?2), 0) ORDER BY first
            """
        case .versionsBehind: "SELECT id FROM __patina_versions WHERE id > ?1 AND id <= ?2 ORDER BY id"
        case .lastRange: "SELECT last FROM __patina_ledger WHERE site = ?1 ORDER BY first DESC LIMIT 1"
        case .partialVersions:
            "SELECT DISTINCT version FROM __patina_chunks WHERE site = ?1 AND version BETWEEN ?2 AND ?3 ORDER BY version"
        case .versionsInRange:
            "SELECT id, timestamp, last_sequence, keys FROM __patina_versions WHERE id BETWEEN ?1 AND ?2 ORDER BY id DESC"
        }
    }
}

extension Connection {
    func statement(_ frequent: FrequentStatement) throws(StoreError) -> PreparedStatement {
        if let known = cachedStatement(number: frequent.rawValue) { return known }
        return try prepareAndCache(frequent.sql, number: frequent.rawValue)
    }
}
