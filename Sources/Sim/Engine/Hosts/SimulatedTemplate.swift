import PatinaFeeds
import PatinaProtocol
import PatinaStore

/// A template in an agent whose file lists the rows of one query. It decides when to render as a real one does.
///
/// `Sendable` is unchecked because a simulation runs on one thread.
final class SimulatedTemplate: @unchecked Sendable {
    /// How long a rendering takes.
    static let cost = Duration.milliseconds(3)
    private static let retryDelay = Duration.seconds(1)

    let query: Statement
    private(set) var schedule = RenderSchedule()
    private(set) var file: [[UInt8]] = []
    /// An event for its next rendering is pending.
    var isPlanned = false
    /// For the mutant `results-watched`: the subscription's last change at the last turn.
    var seenChange: UInt64 = 0
    /// Nil for that mutant.
    var watch: QueryWatch?

    init(_ query: Statement) { self.query = query }

    func noteChange() { schedule.noteChange() }

    func render(_ reader: StoreReader, now: Instant) {
        schedule.begin(now: now - Self.cost)
        watch?.begin()
        let old = file
        var poll: Duration? = Self.retryDelay
        if let relations = try? reader.relations() {
            watch?.note(query.sql, relations)
            if let rows = try? ReplayedResult.bag(of: query, reader) {
                (file, poll) = (rows, watch?.end() == false ? RenderSchedule.pollInterval : nil)
            }
        }
        schedule.finish(now: now, changedOutput: file != old, poll: poll)
    }
}
