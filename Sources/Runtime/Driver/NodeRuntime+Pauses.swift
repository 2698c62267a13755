import PatinaIO
import PatinaStore

/// Pauses and resumes the replication of tables. This work has the highest priority in the `WriterQueue`, so that it does not queue behind
/// the writes that it is meant to stop.
extension NodeRuntime {
    package func tableReplication() async throws(StoreError) -> [TableReplication] {
        try await writer.request(lane: .control, timeout: nil) { (store: Store) throws(StoreError) in try store.tableReplication().tables }
    }

    package func setPaused(_ isPaused: Bool, table: String, host: String) async throws(StoreError) -> UInt64? {
        try await writer.request(lane: .control, timeout: nil) { [driver] (store: Store) throws(StoreError) in
            guard let outcome = try isPaused ? store.pause(table, host: host) : store.resume(table) else { return nil }
            driver.loop.execute { driver.transactionCommitted(outcome.chunks) }
            return outcome.version
        }
    }
}
