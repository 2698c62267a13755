import PatinaHost
import PatinaProtocol
import PatinaStore

/// Reports the clients that keep other writes waiting.
extension WriterThread {
    /// A write or a merge that has waited this long for a client is a health problem.
    private static let reportedWait = Duration.seconds(5)

    func blockage(at now: Instant) -> Symptom? {
        guard case (let holder?, let since?) = state.withLock({ ($0.holder, $0.queue.oldestWrite) }), now - since >= Self.reportedWait
        else { return nil }
        return Symptom(
            .other,
            "writes or replication have waited \(Symptom.words(now - since)) for the writer, which \(holder) holds: shorten its "
                + "transactions, or disconnect it", about: "blocked writer", age: now - since)
    }

    func logEviction(because reason: StoreError) {
        let (holder, waiting, logger) = state.withLock { ($0.holder, $0.queue.localCount, $0.maintenance?.logger) }
        logger?.warning(
            "cancelled a transaction because it blocked other writes",
            metadata: ["client": holder ?? "unknown", "reason": "\(reason)", "transactions that wait": "\(waiting)"])
    }

    /// Explains an interrupt that was caused by the transaction blocking others, to the client and in the log.
    func explained(_ error: StoreError, _ id: JobID) -> StoreError {
        guard error == .interrupted, let turn = bounds.turn, gate.hasEvicted(id) else { return error }
        logEviction(because: .exceeded(turn: turn))
        return .exceeded(turn: turn)
    }
}
