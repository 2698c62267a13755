import PatinaLogging
import PatinaProtocol

/// Rows that differ from those of other nodes may be many, and have one cause: the log has the first, and then their number now and then.
struct AuditLog {
    /// Between two lines.
    static let pause = Duration.seconds(60)

    private var findings: UInt64 = 0
    /// Rows that were right at others, at the last line about them.
    private var told: UInt64 = 0
    private var toldAt: Instant?
    /// The last look came too soon for a line, and there has to be another one.
    private(set) var isBehind = false

    mutating func look(at status: AuditStatus, now: Instant, _ logger: Logger) {
        isBehind = status.findings != findings && toldAt.map { now - $0 < Self.pause } == true
        guard status.findings != findings, !isBehind else { return }
        findings = status.findings
        toldAt = now
        if let open = status.openText { logger.warning("\(open)") }
        guard status.repaired + status.refused > told else { return }
        told = status.repaired + status.refused
        logger.warning(
            "rows here differed from those of most other nodes; was the database written past the agent, or is its disk failing?",
            metadata: [
                "mended": "\(status.repaired)", "open": "\(status.unresolved.count)", "not mended": "\(status.refused)",
            ])
    }
}
