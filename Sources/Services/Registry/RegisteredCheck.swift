import PatinaCore

/// A check of this host, and how it went so far.
struct RegisteredCheck {
    var definition: CheckDefinition
    /// Whether its definition is kept with that of its service, or by itself.
    var kind: ServiceJournal.Kind
    /// Looks again and again, or waits to be told.
    var task: Task<Void, Never>?
    /// What was written into the tables, or found there; nil: nothing yet.
    var written: CheckResult?
    /// What was to be written last.
    var found: CheckResult?
    var writtenAt = Instant.zero
    var tally = CheckTally()
    /// When somebody last said how it is, or wanted it.
    var heardAt = Instant.now
    /// Since when it has been critical without a break; nil: it is not.
    var criticalSince: Instant?

    init(_ definition: CheckDefinition, _ kind: ServiceJournal.Kind) {
        self.definition = definition
        self.kind = kind
    }

    /// What the tables should say: a status that could not be written is still wanted there.
    var result: CheckResult {
        if let found, found.status != written?.status { return found }
        return written ?? CheckResult(definition.status, "")
    }

    /// Whether its service has been critical for as long as the check allows.
    func isDead(at now: Instant) -> Bool {
        guard let patience = definition.deregisterAfter, let since = criticalSince, !definition.serviceID.isEmpty else { return false }
        return now - since >= max(patience, ServiceRegistry.Limits.leastPatience)
    }

    /// Whether others should know a result: each write reaches every host.
    func isNews(_ result: CheckResult) -> Bool {
        guard let written, written.status == result.status else { return true }
        guard result.status != .passing, written.output != result.output else { return false }
        return written.output.isEmpty || .now - writtenAt >= ServiceRegistry.Limits.textPause
    }

    /// - Parameter now: when it was found to be so.
    mutating func note(_ status: ServiceHealth, at now: Instant) {
        criticalSince = status >= .critical ? criticalSince ?? now : nil
    }
}
