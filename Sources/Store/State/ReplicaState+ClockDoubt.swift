import PatinaCore

/// Keeps the `ClockDoubt` up to date, and in `__patina_meta`.
extension ReplicaState {
    private static let doubtKey = "clock-doubt"

    func watchClock(against steadyClock: @escaping () -> Int64) throws(StoreError) {
        let stored = try connection.prepareUncached("SELECT value FROM __patina_meta WHERE key = '\(Self.doubtKey)'")
        var saved: [UInt8] = []
        while try stored.step() { saved = stored.blob(0) }
        clockWatch = (ClockDoubt(saved: saved, wall: options.wallClock(), steady: steadyClock()), steadyClock)
    }

    /// The wall clock's time, for deciding what has outlived `lifetime`; nil while the clock is in doubt, and nothing may expire.
    func trustedTime(for lifetime: Duration) -> Int64? {
        guard let doubt = observeClock() else { return options.wallClock() }
        return doubt.applies(to: lifetime) ? nil : doubt.wall
    }

    /// Compares the clocks now. Returns nil unless the engine has provided a steady clock.
    @discardableResult
    func observeClock() -> ClockDoubt? {
        guard let steady = clockWatch?.steadyClock() else { return nil }
        clockWatch?.doubt.observe(wall: options.wallClock(), steady: steady)
        return clockWatch?.doubt
    }

    func saveClockDoubtIfDue(_ owner: some TransactionOwner) throws(StoreError) {
        guard observeClock()?.needsSaving == true else { return }
        try owner.write(changesMemory: false) { () throws(StoreError) in
            context.setCapturing(false)
            try saveClockDoubt()
            context.setCapturing(true)
        }
    }

    /// Writes the last observation within the open transaction, which must not be capturing.
    func saveClockDoubt() throws(StoreError) {
        guard let bytes = clockWatch?.doubt.save() else { return }
        let statement = try connection.statement("INSERT OR REPLACE INTO __patina_meta VALUES ('\(Self.doubtKey)', ?1)")
        try statement.bind(1, blob: bytes)
        try statement.run()
    }
}
