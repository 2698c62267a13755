import PatinaProtocol

/// Detects clock skew from writes whose timestamps are in this host's future. A late write proves nothing, so of two hosts only the one
/// with the earlier clock notices.
struct ClockSkewDetector {
    /// The number of members tracked, which is enough to show whose clock is wrong.
    static let limit = 3

    private let tolerance: Int64
    private let memory: Duration
    private var leads: [(actor: ActorID, by: Duration, at: Instant)] = []

    init(_ settings: HealthSettings) { (tolerance, memory) = (settings.clock.nanoseconds, settings.memory) }

    /// - Parameter wall: nanoseconds since 1970, read after the chunks have arrived.
    mutating func update(with chunks: [Chunk], wall: Int64, now: Instant) {
        let latest = HybridTimestamp(unixNanoseconds: wall &+ tolerance)
        for index in chunks.indices where chunks[index].timestamp > latest {
            // A postdated transaction shows the clock of another writer.
            guard chunks[index].timestamp != chunks[index].timestamp.postdated else { continue }
            note(chunks[index].id.actor, by: .nanoseconds(chunks[index].timestamp.unixNanoseconds) - .nanoseconds(wall), now: now)
        }
    }

    mutating func note(_ actor: ActorID, by lead: Duration, now: Instant) {
        leads.removeAll { [memory] in now - $0.at >= memory }
        if let index = leads.firstIndex(where: { $0.actor == actor }) {
            leads[index] = (actor, lead, now)
        } else if leads.count < Self.limit {
            leads.append((actor, lead, now))
        }
    }

    func symptom(among members: [Member], now: Instant) -> Symptom? {
        let present = leads.filter { now - $0.at < memory }
        guard let least = present.map(\.by).min() else { return nil }
        let names = present.map { lead in members.first { $0.record.actor == lead.actor }?.attributes.host ?? "\(lead.actor)" }
        // Two hosts may share one wrong time server. Only more make it likely that this host's clock is wrong.
        let advice = present.count < Self.limit ? "find which of these clocks is wrong and set it" : "check and set the clock of this host"
        let text =
            "clock skew: writes from \(names.joined(separator: ", ")) are dated \(Symptom.words(least)) ahead of this host's "
            + "time; \(advice), and keep it synchronised (`timedatectl`)"
        return Symptom(.clock, text, about: "apart")
    }
}
