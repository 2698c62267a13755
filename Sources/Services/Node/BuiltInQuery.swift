import PatinaAccess
import PatinaCore
import PatinaStore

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
