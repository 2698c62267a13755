import PatinaProtocol

/// For how long a node has lacked what it still lacks.
///
/// A busy node lacks something at every look, but never the same thing at two. So each look leaves a mark of what was lacking then, and the
/// node is behind by the age of the oldest mark that is not made good. That is exact to the time between two looks.
struct Arrears {
    /// Beyond so many marks every second one goes: the longer it lasts, the coarser.
    static let markLimit = 64
    /// Anything shorter is how replication works.
    static let least = Duration.seconds(2)

    private struct Mark {
        var at: Instant
        var lack: MissingVersionSummary

        /// Versions are given out in ascending order: what is missing below the highest of then was missing then.
        func isOpen(beside now: MissingVersionSummary) -> Bool {
            now.stored < lack.queued
                || lack.spans.contains { actor, span in now.spans[actor].map { $0.lowerBound <= span.upperBound } ?? false }
        }

        /// What was on its way to the store may be among the versions that are missing now.
        mutating func adopt(_ now: MissingVersionSummary) {
            guard lack.stored < lack.queued else { return }
            for (actor, span) in now.spans where span.upperBound > lack.spans[actor]?.upperBound ?? 0 { lack.spans[actor] = span }
        }
    }

    private var marks: [Mark] = []
    private var hasStoreDropped = false
    private(set) var behind = Duration.zero

    /// The store has failed to write chunks, or refused one: they have left its queue, and are lacking as before.
    mutating func storeDropped() { hasStoreDropped = true }

    mutating func look(at lack: MissingVersionSummary, now: Instant) {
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
