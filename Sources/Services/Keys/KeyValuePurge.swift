import PatinaAccess
import PatinaCore
import PatinaIO
import PatinaLogging
import PatinaStore

/// Removes the rows of keys that were deleted long ago (`KeyValueTable`). Every agent does this, and the first one leaves nothing for the
/// others.
package enum KeyValuePurge {
    /// The pause between passes is random, so that agents rarely purge the same rows.
    private static let pauseSeconds = 3_600...21_600
    /// The most transactions in one pass.
    private static let transactions = 100
    private static let timeout = Duration.seconds(30)

    /// Runs until the task is cancelled.
    package static func run(_ node: any ClientAccess, logger: Logger) async {
        while (try? await Task.sleep(for: .seconds(Int.random(in: pauseSeconds)))) != nil {
            do throws(StoreError) { try await pass(node, now: unixMilliseconds()) } catch {
                logger.warning("failed to purge deleted keys", metadata: ["reason": "\(error)"])
            }
        }
    }

    static func pass(_ node: any ClientAccess, now: Int64) async throws(StoreError) {
        // A node that was away may still have the mark of a key that has been written since.
        guard await node.hasCaughtUp() else { return }
        let sql = node.sql(for: .anonymous)
        for _ in 0..<transactions {
            var hasWork = false
            try await sql.forEachBatch(ofBuiltIn: KeyValueTable.purgeCheck(now: now), timeout: timeout) { _ in hasWork = true }
            guard hasWork else { return }
            _ = try await sql.transact(KeyValueTable.purge(now: now), timeout: timeout)
        }
    }
}

extension SQLAccess {
    /// Reads a built-in table, which has no rows until its first write creates it.
    func forEachBatch(ofBuiltIn query: Statement, timeout: Duration, _ body: ([[Value]]) -> Void) async throws(StoreError) {
        do throws(StoreError) {
            let batches = try await self.query(query, timeout: timeout)
            while let batch = try await batches.next() { body(batch) }
        } catch {
            if error.code != .noSuchTable { throw error }
        }
    }
}
