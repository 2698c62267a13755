import PatinaIO
import PatinaStore

/// On the lane of the operator, so that it does not wait behind the writes that it is about.
extension NodeRuntime {
    package func tableSpreads() async throws(StoreError) -> [TableSpread] {
        try await writer.request(lane: .control, timeout: nil) { (store: Store) throws(StoreError) in try store.tableSpreads().tables }
    }

    package func setPaused(_ isPaused: Bool, table: String, host: String) async throws(StoreError) -> UInt64? {
        try await writer.request(lane: .control, timeout: nil) { [driver] (store: Store) throws(StoreError) in
            guard let outcome = try isPaused ? store.pause(table, host: host) : store.resume(table) else { return nil }
            driver.loop.execute { driver.transactionCommitted(outcome.chunks) }
            return outcome.version
        }
    }
}
