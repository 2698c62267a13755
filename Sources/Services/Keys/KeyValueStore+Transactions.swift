import PatinaAccess
import PatinaCore
import PatinaHost
import PatinaStore

/// Runs transactions on the table, because the mirror may lack values and recent commits.
extension KeyValueStore {
    /// The rows that each operation has read.
    private typealias Rows = [[[Value]]]

    package func perform(_ transaction: KeyValueTransaction) async throws(KeyValueError) -> KeyValueTransaction.Outcome {
        for operation in transaction.operations where operation.verb == .set { try checkRoom(for: operation.key) }
        do throws(StoreError) {
            if transaction.writes { return try await write(transaction) }
            let rows = try await read(transaction)
            let missing = transaction.missingKeys { !rows[$0].isEmpty }
            return missing.isEmpty ? .committed(await entries(of: transaction, rows)) : .missing(missing)
        } catch {
            throw KeyValueError("\(error)")
        }
    }

    private func write(_ transaction: KeyValueTransaction) async throws(StoreError) -> KeyValueTransaction.Outcome {
        let groups = transaction.statements(now: wallClock())
        var results: ArraySlice<StatementResult>
        do throws(StoreError) { results = try await transact(groups.flatMap(\.self)).results[...] } catch {
            guard error.code == .constraintFailed, transaction.reads else { throw error }
            let rows = try await read(transaction)
            let missing = transaction.missingKeys { !rows[$0].isEmpty }
            // The list is empty if the key has been created since. One of these operations has failed nevertheless.
            let failed = missing.isEmpty ? transaction.missingKeys { _ in false } : missing
            guard !failed.isEmpty else { throw error }
            return .missing(failed)
        }
        let rows = groups.map { group in
            defer { results = results.dropFirst(group.count) }
            return (results.prefix(group.count).last?.rows?.rows ?? []).map { Array($0.prefix(2)) }
        }
        // This frees the padding of the rows before their entries take its place.
        results = []
        return .committed(await entries(of: transaction, rows))
    }

    private func read(_ transaction: KeyValueTransaction) async throws(StoreError) -> Rows {
        var (rows, bytes) = (Rows(repeating: [], count: transaction.operations.count), 0)
        guard transaction.reads else { return rows }
        do throws(StoreError) {
            let batches = try await node.sql(for: .anonymous).query(transaction.query, timeout: Self.timeout)
            while let batch = try await batches.next() {
                for row in batch {
                    guard case .integer(let position) = row[2] else { preconditionFailure("the query selects a literal position") }
                    rows[Int(position)].append(row)
                    bytes += KeyValueTransaction.rowBytes + row[0].contentBytes + row[1].contentBytes
                }
                guard bytes <= KeyValueTransaction.readBytes else {
                    throw .tooLarge(message: "the transaction reads more than \(KeyValueTransaction.readBytes >> 20) MiB: read fewer keys")
                }
            }
        } catch {
            // The first write creates the table.
            if error.code != .noSuchTable { throw error }
        }
        return rows
    }

    private func entries(of transaction: KeyValueTransaction, _ rows: Rows) async -> [KeyValueTransaction.Entry] {
        // This waits for the mirror if necessary. Without it, only the indexes are unknown.
        _ = try? await listing(of: .key([]))
        func entry(_ key: [UInt8], _ cell: KeyValueCell?, withValue: Bool = true) -> KeyValueTransaction.Entry {
            // A client that blocked with the index of a newer value would miss that value.
            let current = cell.flatMap { cell in promptListing(of: .key(key))?.entries.first { $0.holds(cell) } }
            return KeyValueTransaction.Entry(
                key: key, cell: KeyValueCell(withValue ? cell?.value ?? [] : [], flags: cell?.flags ?? 0),
                createIndex: current?.createIndex ?? 0, modifyIndex: current?.modifyIndex ?? 0, exists: cell != nil)
        }
        return zip(transaction.operations, rows).flatMap { operation, rows -> [KeyValueTransaction.Entry] in
            if operation.verb == .set { return [entry(operation.key, operation.cell, withValue: false)] }
            if operation.verb == .getOrEmpty, rows.isEmpty { return [entry(operation.key, nil)] }
            return rows.compactMap { row in if case .text(let key) = row[0] { entry(key, KeyValueCell(stored: row[1])) } else { nil } }
                .sorted { $0.key.lexicographicallyPrecedes($1.key) }
        }
    }
}
