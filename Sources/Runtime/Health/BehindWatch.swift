import PatinaProtocol

/// Whether this node has lacked for too long what others have written.
struct BehindWatch {
    /// A first load may stand still for so many times as long: nothing counts while a copy is on its way.
    static let loadingPatience = 10

    private var missing: UInt64 = 0
    /// When the number of missing versions fell last, or was nothing.
    private var gained: Instant?
    private var isBehind = false

    /// - Parameters:
    ///   - behind: for how long the node has lacked the oldest of the `missing` versions.
    ///   - awake: for how long the process has run without standing still: what it missed before, it has had no time to fetch.
    mutating func look(
        behind: Duration, missing: UInt64, hasCaughtUp: Bool, awake: Duration, _ settings: HealthSettings, now: Instant
    ) -> Symptom? {
        if missing == 0 || missing < self.missing || gained == nil { gained = now }
        self.missing = missing
        if isBehind {
            isBehind = behind >= settings.behind / 2
        } else if hasCaughtUp {
            isBehind = min(behind, awake) >= settings.behind
        } else {
            isBehind = min(behind, awake, now - (gained ?? now)) >= settings.behind * Self.loadingPatience
        }
        guard isBehind else { return nil }
        let text =
            "this host is behind: it has lacked writes of others for more than \(Symptom.words(settings.behind)), so its readers see old "
            + "rows. Look at its other problems, its disk and its network; `patina sync generate` says whose writes are missing"
        return Symptom(.behind, text, about: "own", age: behind)
    }
}
