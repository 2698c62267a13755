import PatinaProtocol

/// The SQL for the table of the key-value store. Times are milliseconds since 1970.
///
/// A DELETE would beat every concurrent put, so deleting a key only sets its value to NULL. That *mark* competes with puts by time, and its
/// row is purged much later.
package enum KeyValueTable {
    package static let name = BuiltInTable.keyValues.name
    /// The largest value, as in Consul.
    package static let valueBytes = 512 << 10
    /// The age at which a mark is purged. Only a simulation chooses another.
    package static let retention = Duration.seconds(30 * 86_400)
    /// The most marks that one transaction purges.
    static let purgedRows = 1_000

    /// No UTF-8 text contains the byte FF, so this selects the keys that start with the first parameter.
    private static let hasPrefix = "key >= ?1 AND key < ?1 || CAST(x'FF' AS TEXT)"

    /// One transaction that stores a value, or deletes the key if `cell` is nil. An unknown key gets a mark too, because an earlier put may
    /// still be on its way.
    package static func write(_ cell: KeyValueCell?, to key: [UInt8], now: Int64, retention: Duration = retention) -> [Statement] {
        [
            // Another node may be purging an old mark right now, which would beat an update of the row. A row that is deleted and inserted
            // again beats the purge, and ties with the puts of nodes that have seen the purge, so that time decides between those.
            Statement(
                "DELETE FROM consul_kv WHERE key = ?1 AND value IS NULL AND deleted_at < ?2",
                .positional([.text(key), .integer(now - retention.milliseconds / 2)])),
            Statement(
                "INSERT INTO consul_kv (key, value, deleted_at) VALUES (?1, ?2, ?3) "
                    + "ON CONFLICT (key) DO UPDATE SET value = excluded.value, deleted_at = excluded.deleted_at",
                .positional([.text(key), cell?.stored ?? .null, cell == nil ? .integer(now) : .null])),
        ]
    }

    /// Deletes the keys that start with a prefix. Existing marks stay as they are, or a regular cleanup would keep them from being purged.
    package static func deletion(ofPrefix prefix: [UInt8], now: Int64) -> Statement {
        Statement(
            "UPDATE consul_kv SET value = NULL, deleted_at = ?2 WHERE \(hasPrefix) AND value IS NOT NULL",
            .positional([.text(prefix), .integer(now)]))
    }

    /// Selects the key and its cell.
    package static func query(key: [UInt8]) -> Statement {
        Statement("SELECT key, value FROM consul_kv WHERE key = ?1 AND value IS NOT NULL", .positional([.text(key)]))
    }

    /// Selects the keys that start with a prefix, in order, and optionally their cells.
    package static func query(prefix: [UInt8], withValues: Bool = true) -> Statement {
        Statement(
            "SELECT key\(withValues ? ", value" : "") FROM consul_kv WHERE \(hasPrefix) AND value IS NOT NULL ORDER BY key",
            .positional([.text(prefix)]))
    }

    // MARK: Purging

    /// Plain SQL may set or clear a value without its `deleted_at`.
    private static let isMisdated = "(value IS NULL) = (deleted_at IS NULL)"
    private static let isExpired = "value IS NULL AND deleted_at < ?1"

    /// Returns a row if `purge` has work to do.
    static func purgeCheck(now: Int64, retention: Duration) -> Statement {
        Statement(
            "SELECT 1 FROM consul_kv WHERE \(isExpired) OR \(isMisdated) LIMIT 1", .positional([.integer(now - retention.milliseconds)]))
    }

    /// Fails unless the table exists.
    static var existenceCheck: Statement { Statement("SELECT 1 FROM consul_kv LIMIT 0") }

    /// One transaction that removes some expired marks, and dates some undated ones.
    static func purge(now: Int64, retention: Duration = retention) -> [Statement] {
        func some(_ condition: String) -> String { "key IN (SELECT key FROM consul_kv WHERE \(condition) LIMIT \(purgedRows))" }
        return [
            Statement("DELETE FROM consul_kv WHERE \(some(isExpired))", .positional([.integer(now - retention.milliseconds)])),
            Statement(
                "UPDATE consul_kv SET deleted_at = CASE WHEN value IS NULL THEN ?1 END WHERE \(some(isMisdated))",
                .positional([.integer(now)])),
        ]
    }
}
