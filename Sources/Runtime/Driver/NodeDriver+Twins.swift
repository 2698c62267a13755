import PatinaLogging
import PatinaProtocol
import PatinaStore

/// Somebody has copied this machine, or its database, and both run.
extension NodeDriver {
    /// Has the writer do what the node has decided. Asks again and again, while the disk is full for example: nobody else would.
    func carryOut(_ parting: Parting, _ writer: WriterThread, _ logger: Logger) {
        Task { [self] in
            var isTold = false
            while true {
                do throws(StoreError) {
                    let parted = try await writer.request(lane: .control, timeout: nil) { (store: Store) throws(StoreError) in
                        try store.part(parting)
                    }
                    switch parted {
                    case .identityGivenUp: writer.end(because: .identityTaken)
                    case .renumbered(let changes): if !changes.isEmpty { loop.execute { self.storeUpdated(StoreUpdate(changes: changes)) } }
                    }
                    return
                } catch {
                    if error.isFatal || error == .closed {
                        return logger.error("cannot part from the copy", metadata: ["reason": "\(error)"])
                    }
                    if !isTold { logger.error("cannot part from the copy yet: trying again", metadata: ["reason": "\(error)"]) }
                    isTold = true
                    try? await Task.sleep(for: Store.partingPause)
                }
            }
        }
    }
}
