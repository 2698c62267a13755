import PatinaLogging
import PatinaProtocol

/// Logs audit findings. Many differing rows usually have one cause, so it logs the first finding and then counts at intervals.
struct AuditLog {
    /// The minimum interval between log lines.
    static let pause = Duration.seconds(60)

    private var findings: UInt64 = 0
    /// The number of repaired and unrepairable rows at the last line about them.
    private var logged: UInt64 = 0
    private var loggedAt: Instant?
    /// The last findings were suppressed by the rate limit and still have to be logged.
    private(set) var isBehind = false

    mutating func update(with status: AuditStatus, now: Instant, _ logger: Logger) {
        isBehind = status.findings != findings && loggedAt.map { now - $0 < Self.pause } == true
        guard status.findings != findings, !isBehind else { return }
        findings = status.findings
        loggedAt = now
        if let open = status.openText { logger.warning("\(open)") }
        guard status.repaired + status.refused > logged else { return }
        logged = status.repaired + status.refused
        logger.warning(
            "rows on this host differed from those of most other nodes; check for programs that write to the database "
                + "directly, and for disk faults",
            metadata: [
                "mended": "\(status.repaired)", "open": "\(status.unresolved.count)", "not mended": "\(status.refused)",
            ])
    }
}
