/// Chunks that wait a moment for others with the same route, while this node has many to pass on.
///
/// The first few of every 10 ms go at once, so that light load waits for nothing; the rest go together when those are over.
struct Batches: Sendable {
    static let window = Duration.milliseconds(10)
    /// For a member at which the chunks of a large region meet.
    static let gatheringWindow = Duration.milliseconds(20)
    /// Chunks of a window that do not wait.
    static let promptLimit = 4
    /// Chunks that wait. With one more, none does.
    static let waitingLimit = 1_024

    private var windowEnd = Instant.zero
    private var prompt = 0
    private var waiting: [(route: ChunkRoute, payloads: [Payload])] = []
    private(set) var count = 0

    /// Nil when nothing waits.
    var deadline: Instant? { count > 0 ? windowEnd : nil }

    /// False when the chunk is to be sent now.
    ///
    /// - Parameter isGathered: it has come here to meet others, and waits in any case.
    mutating func hold(_ payload: Payload, for route: ChunkRoute, isGathered: Bool, now: Instant) -> Bool {
        if count == 0, isGathered || now >= windowEnd { (windowEnd, prompt) = (now + (isGathered ? Self.gatheringWindow : Self.window), 0) }
        if !isGathered { prompt += 1 }
        guard isGathered || prompt > Self.promptLimit, count < Self.waitingLimit else { return false }
        count += 1
        if let index = waiting.firstIndex(where: { $0.route == route }) {
            waiting[index].payloads.append(payload)
        } else {
            waiting.append((route, [payload]))
        }
        return true
    }

    /// Everything that waits, when its time has come, nothing more fits, or there is no time to lose.
    mutating func take(now: Instant, isUrgent: Bool) -> [(route: ChunkRoute, payloads: [Payload])] {
        guard count > 0, isUrgent || now >= windowEnd || count == Self.waitingLimit else { return [] }
        defer { (waiting, count) = ([], 0) }
        return waiting
    }
}
