import PatinaCore
import PatinaHost
import PatinaStore

/// Operations on keys that run in order, as one local transaction, and their SQL.
package struct KeyValueTransaction: Sendable {
    /// Consul's verbs that need no consensus.
    package enum Verb: String, Sendable {
        case set, delete, get
        case deleteTree = "delete-tree"
        case getOrEmpty = "get-or-empty"
        case getTree = "get-tree"

        package var isRead: Bool { self == .get || self == .getOrEmpty || self == .getTree }
    }

    package struct Operation: Sendable {
        package let verb: Verb
        /// The key, or the prefix of a tree.
        package let key: [UInt8]
        /// What `set` stores.
        let cell: KeyValueCell

        package init(_ verb: Verb, _ pair: KeyValuePair) { (self.verb, key, cell) = (verb, Array(pair.key.utf8), pair.cell) }
    }

    package struct Entry: Sendable {
        package let key: [UInt8]
        /// Only reads return the value.
        package let cell: KeyValueCell
        /// Both are 0 unless the key still has this value when the transaction has ended.
        package let createIndex: UInt64
        package let modifyIndex: UInt64
        /// False for the placeholder of `get-or-empty`.
        package let exists: Bool
    }

    package enum Outcome: Sendable {
        case committed([Entry])
        /// Nothing was changed, because the `get` operations at these positions found no key.
        case missing([Int])
    }

    /// The most bytes that one transaction may read: keys, values, and `rowBytes` for each row.
    package static let readBytes = ReturnedRows.byteLimit
    /// The memory that a row takes on its way into the response, beyond its key and value.
    static let rowBytes = 400

    package let operations: [Operation]

    package init(_ operations: [Operation]) { self.operations = operations }

    package var reads: Bool { operations.contains(where: \.verb.isRead) }
    package var writes: Bool { operations.contains { !$0.verb.isRead } }

    /// The statements of each operation. The last statement of a read returns its keys and cells, and padding.
    func statements(now: Int64) -> [[Statement]] {
        operations.map { operation in
            switch operation.verb {
            case .set: KeyValueTable.write(operation.cell, to: operation.key, now: now)
            case .delete: KeyValueTable.write(nil, to: operation.key, now: now)
            case .deleteTree: [KeyValueTable.deletion(ofPrefix: operation.key, now: now)]
            case .get: [Self.requirement(of: operation.key), Self.padded(KeyValueTable.query(key: operation.key))]
            case .getOrEmpty: [Self.padded(KeyValueTable.query(key: operation.key))]
            case .getTree: [Self.padded(KeyValueTable.query(prefix: operation.key))]
            }
        }
    }

    /// Makes the store count `rowBytes` for each row, because only its limit can still roll the transaction back. It counts 16 bytes for
    /// each of the three values anyway.
    private static func padded(_ query: Statement) -> Statement {
        Statement("SELECT key, value, zeroblob(\(rowBytes - 3 * 16)) FROM (\(query.sql))", query.parameters)
    }

    /// Violates a constraint unless the key exists, which rolls the transaction back.
    private static func requirement(of key: [UInt8]) -> Statement {
        Statement(
            "INSERT INTO consul_kv (key) SELECT NULL WHERE NOT EXISTS (SELECT 1 FROM consul_kv WHERE key = ?1 AND value IS NOT NULL)",
            .positional([.text(key)]))
    }

    /// One query for all reads, so that they see the same state without the write lock. It ignores the writes, and needs at least one read.
    /// Each row has a key, its cell, and the position of the operation.
    var query: Statement {
        let reads = operations.enumerated().filter(\.element.verb.isRead)
        // No UTF-8 text contains the byte FF, so appending it gives the end of a tree.
        let ranges = reads.map { "(\($0.offset), ?, \($0.element.verb == .getTree ? "CAST(x'FF' AS TEXT)" : "''"))" }
        return Statement(
            "SELECT key, value, column1 FROM (VALUES \(ranges.joined(separator: ", "))) CROSS JOIN consul_kv "
                + "WHERE key >= column2 AND key <= column2 || column3 AND value IS NOT NULL",
            .positional(reads.map { .text($0.element.key) }))
    }

    /// The positions of the `get` operations that find no key.
    ///
    /// - Parameter existed: whether the key of the operation at a position existed before the transaction.
    func missingKeys(existed: (Int) -> Bool) -> [Int] {
        operations.indices.filter { position in
            guard operations[position].verb == .get else { return false }
            let key = operations[position].key
            let write = operations[..<position].last {
                $0.verb == .deleteTree ? key.starts(with: $0.key) : !$0.verb.isRead && $0.key == key
            }
            return write.map { $0.verb != .set } ?? !existed(position)
        }
    }
}
