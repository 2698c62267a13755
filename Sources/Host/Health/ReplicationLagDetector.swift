import PatinaProtocol

/// Detects that this node has lacked other nodes' writes for too long.
struct ReplicationLagDetector {
    /// The initial sync may stall this many times longer, because no version completes during a snapshot transfer.
    static let initialSyncFactor = 10

    private var missing: UInt64 = 0
    /// When the number of missing versions last fell, or was zero.
    private var gained: Instant?
    private var isBehind = false

    /// - Parameters:
    ///   - behind: how long the oldest of the `missing` versions has been missing.
    ///   - awake: how long the process has run without a stall. It had no chance to fetch what it missed before that.
    mutating func update(
        behind: Duration, missing: UInt64, hasCaughtUp: Bool, awake: Duration, _ settings: HealthSettings, now: Instant
    ) -> Symptom? {
        if missing == 0 || missing < self.missing || gained == nil { gained = now }
        self.missing = missing
        if isBehind {
            isBehind = behind >= settings.behind / 2
        } else if hasCaughtUp {
            isBehind = min(behind, awake) >= settings.behind
        } else {
            isBehind = min(behind, awake, now - (gained ?? now)) >= settings.behind * Self.initialSyncFactor
        }
        guard isBehind else { return nil }
        let text =
            "replication lag on this host exceeds \(Symptom.words(settings.behind)), so its queries return stale rows. Check "
            + "its other problems, its disk and its network; `patina debug sync generate` shows whose writes are missing"
        return Symptom(.behind, text, about: "own", age: behind)
    }
}
