import PatinaProtocol
import Synchronization

/// Records a span for the merge of each sampled write, and samples the batches that merge other writes.
struct MergeSpans {
    private let tracer: Tracer
    private var batches = BoundedMap<StoreToken, ActiveSpan>(limit: TraceLimits.openSpans)
    private var recent = Queue<(version: ActorVersion, at: Instant)>()

    init(_ tracer: Tracer) { self.tracer = tracer }

    /// A write can overtake its context: by sync, in a full datagram, or through a relay without tracing.
    func received(contexts: ByteReader, now: Instant) {
        for version in tracer.writes.withLock({ $0.insert(encoded: contexts, now: now) }) {
            if let merge = recent.last(where: { $0.version == version }) { record(version, until: merge.at) }
        }
    }

    mutating func applied(_ version: ActorVersion, now: Instant) {
        guard !record(version, until: now) else { return }
        recent.append((version, now))
        if recent.count > TraceLimits.recentMerges { recent.popFirst() }
    }

    /// Sync offers a refused version again and again, so only the first refusal gets a span.
    func refused(_ version: ActorVersion, now: Instant) {
        let isFirst = tracer.writes.withLock { writes in
            defer { writes.entries[version]?.wasRefused = true }
            return writes.entries[version]?.wasRefused == false
        }
        if isFirst { record(version, until: now, errorType: "refused") }
    }

    /// Returns false if the version has no context.
    @discardableResult
    private func record(_ version: ActorVersion, until end: Instant, errorType: String? = nil) -> Bool {
        guard let write = tracer.writes.withLock({ $0.entries[version] }) else { return false }
        let span = tracer.start("merge", .consumer, parent: write.context, since: min(write.since, end))
        span?.set(version)
        span?.end(errorType: errorType, at: end)
        return true
    }

    mutating func batchBegan(_ token: StoreToken, _ chunks: [Chunk]) {
        let isCovered = tracer.writes.withLock { writes in
            chunks.allSatisfy { writes.entries[ActorVersion($0.id.actor, $0.id.version)] != nil }
        }
        guard !isCovered, let span = tracer.start("merge batch", .consumer, parent: nil) else { return }
        span.set("patina.merge.chunks", chunks.count)
        span.set("patina.merge.bytes", chunks.reduce(0) { $0 + $1.body.count })
        batches[token] = span
    }

    mutating func batchEnded(_ token: StoreToken, _ reply: StoreReply) {
        guard let span = batches[token].take() else { return }
        if case .failed = reply { span.end(errorType: "store_failed") } else { span.end() }
    }
}
