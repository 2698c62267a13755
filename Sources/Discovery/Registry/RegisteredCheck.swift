import PatinaCore

/// A health check registered on this host, with its run-time state.
struct RegisteredCheck {
    var definition: CheckDefinition
    /// Whether the check's definition is stored with its service or on its own.
    var kind: ServiceJournal.Kind
    /// Runs the probes, or waits for the TTL to expire.
    var task: Task<Void, Never>?
    /// The result that the table holds; nil if there is none yet.
    var written: CheckResult?
    /// The latest result, which may not have been written.
    var found: CheckResult?
    var writtenAt = Instant.zero
    var streak = CheckStreak()
    /// When a TTL check was last registered or updated, or a probe last confirmed its status.
    var heardAt: Instant
    /// How long that probe took.
    var probeTime = Duration.zero
    /// Since when it has been continuously critical; nil if it is not critical.
    var criticalSince: Instant?
    /// The TTL does not expire before this time. See `CheckTimes.grace`.
    var graceEnd: Instant?
    /// It is critical only because it had no result soon after the start, so its first result counts without thresholds.
    var isProvisional = false
    /// An earlier process has registered it.
    var isRestored = false

    init(_ definition: CheckDefinition, _ kind: ServiceJournal.Kind, now: Instant) {
        heardAt = now
        self.definition = definition
        self.kind = kind
    }

    /// Its result is still that of an earlier process. After a restore, peers may bring back a later one.
    var isInherited: Bool { isRestored && found == nil }

    /// The result that the table should hold. A status change whose write failed is still pending.
    var result: CheckResult {
        if let found, found.status != written?.status { return found }
        return written ?? CheckResult(definition.status, "")
    }

    /// Whether the check has been critical for long enough to deregister its service.
    func isDead(at now: Instant) -> Bool {
        guard let timeout = definition.deregisterAfter, let since = criticalSince, !definition.serviceID.isEmpty else { return false }
        return now - since >= max(timeout, ServiceRegistry.Limits.minimumDeregisterDelay)
    }

    /// Whether a result is worth writing, given that every write is replicated to every host.
    func isChange(_ result: CheckResult, at now: Instant) -> Bool {
        guard let written, written.status == result.status else { return true }
        guard result.status != .passing, written.output != result.output else { return false }
        return written.output.isEmpty || now - writtenAt >= ServiceRegistry.Limits.textPause
    }

    /// - Parameter now: when the status was observed.
    mutating func note(_ status: ServiceHealth, at now: Instant) {
        criticalSince = status >= .critical ? criticalSince ?? now : nil
    }
}
