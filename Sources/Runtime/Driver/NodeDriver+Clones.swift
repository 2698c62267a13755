import PatinaLogging
import PatinaProtocol
import PatinaStore

/// Clone resolution: another running node has this node's actor ID, because the machine or its database was copied.
extension NodeDriver {
    /// Has the writer take the step that the node decided on. It retries, for example while the disk is full, because the node asks only
    /// once.
    func carryOut(_ resolution: CloneResolution, _ writer: WriterThread, _ logger: Logger) {
        Task { [self] in
            var isAdvertisable = false
            while true {
                do throws(StoreError) {
                    let parted = try await writer.request(lane: .control, timeout: nil) { (store: Store) throws(StoreError) in
                        try store.resolveClone(resolution)
                    }
                    switch parted {
                    case .identityGivenUp: writer.end(because: .identityTaken)
                    case .renumbered(let changes): if !changes.isEmpty { loop.execute { self.storeUpdated(StoreUpdate(changes: changes)) } }
                    }
                    return
                } catch {
                    if error.isFatal || error == .closed {
                        return logger.error("failed to resolve a duplicate actor ID", metadata: ["reason": "\(error)"])
                    }
                    if !isAdvertisable {
                        logger.error("failed to resolve a duplicate actor ID; retrying", metadata: ["reason": "\(error)"])
                    }
                    isAdvertisable = true
                    try? await Task.sleep(for: Store.partingPause)
                }
            }
        }
    }
}
