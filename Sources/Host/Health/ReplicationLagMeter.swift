import PatinaProtocol

/// Measures replication lag as the time for which the oldest missing version has been missing.
///
/// A busy node lacks something in every sample, but not the same thing in two. Each sample therefore leaves a mark of what was missing, and
/// the lag is the age of the oldest mark that is still open. The resolution is the sampling interval.
package struct ReplicationLagMeter {
    /// Beyond this many marks, every second one is dropped, so a longer lag is measured more coarsely.
    static let markLimit = 64
    /// A shorter lag is normal and is reported as zero.
    package static let least = Duration.seconds(2)

    private struct Mark {
        var at: Instant
        var lack: MissingVersionSummary

        /// Versions are assigned in ascending order, so a gap below the mark's highest version already existed at the mark's time.
        func isOpen(beside now: MissingVersionSummary) -> Bool {
            now.stored < lack.queued
                || lack.spans.contains { actor, span in now.spans[actor].map { $0.lowerBound <= span.upperBound } ?? false }
        }

        /// Adds the current gaps to the mark, since they may include chunks that were queued for the store at its time.
        mutating func adopt(_ now: MissingVersionSummary) {
            guard lack.stored < lack.queued else { return }
            for (actor, span) in now.spans where span.upperBound > lack.spans[actor]?.upperBound ?? 0 { lack.spans[actor] = span }
        }
    }

    private var marks: [Mark] = []
    private var hasStoreDropped = false
    package private(set) var behind = Duration.zero
    private(set) var missingVersions: UInt64 = 0

    /// Records that the store failed to write or refused chunks. They have left its queue and are still missing.
    mutating func storeDropped() { hasStoreDropped = true }

    /// The lag to report: that of the versions that arrived, or of those that are still missing if it is higher. Nil without either.
    package func reported(beside arrived: Duration?) -> Duration? { behind > arrived ?? .zero ? behind : arrived }

    /// The number of missing versions to report. A busy node nearly always lacks a few, and in a large cluster a report stays current for
    /// minutes, so transient gaps are reported as zero.
    package func lacking(hasCaughtUp: Bool) -> UInt64 { hasCaughtUp && behind == .zero ? 0 : missingVersions }

    package mutating func update(with lack: MissingVersionSummary, now: Instant) {
        missingVersions = lack.versions
        for index in marks.indices {
            if hasStoreDropped { marks[index].adopt(lack) }
            marks[index].lack.stored = lack.stored
        }
        hasStoreDropped = false
        marks.removeAll { !$0.isOpen(beside: lack) }
        let mark = Mark(at: now, lack: lack)
        if mark.isOpen(beside: lack) {
            if marks.count >= Self.markLimit { marks = stride(from: 0, to: marks.count, by: 2).map { marks[$0] } }
            marks.append(mark)
        }
        let longest = now - min(marks.first?.at ?? now, lack.fetchingSince ?? now)
        behind = longest >= Self.least ? longest : .zero
    }
}
