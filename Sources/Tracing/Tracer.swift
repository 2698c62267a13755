import PatinaProtocol
import Synchronization

/// Decides which traces are recorded.
package struct TraceSampler: Hashable, Sendable {
    /// The share of traces, from 0 to 1.
    package var ratio: Double
    /// A span with a parent follows the parent's decision instead of the ratio.
    package var isParentBased: Bool

    package init(ratio: Double = 1, isParentBased: Bool = true) { (self.ratio, self.isParentBased) = (ratio, isParentBased) }

    /// The last 56 bits of a trace ID are its random part. Hosts with the same ratio therefore keep the same traces.
    func keeps(traceLow: UInt64, isParentSampled: Bool?) -> Bool {
        if isParentBased, let isParentSampled { return isParentSampled }
        return ~traceLow & (1 << 56 - 1) < UInt64(ratio * 0x1p56)
    }
}

/// Starts the spans of one agent. Without tracing there is no tracer, and a request that is not sampled has no span.
package final class Tracer: Sendable {
    package let queue: SpanQueue
    let now: @Sendable () -> Instant
    /// The writer's thread adds this host's writes, and the node's loop those of other hosts.
    let writes = Mutex(WriteContexts())
    private let sampler: TraceSampler
    private let wallClock: @Sendable () -> Int64
    private let randomState: Atomic<UInt64>

    /// - Parameter wallClock: returns nanoseconds since 1970.
    package init(
        sampler: TraceSampler, queueSize: Int, seed: UInt64, now: @escaping @Sendable () -> Instant,
        wallClock: @escaping @Sendable () -> Int64
    ) {
        (self.sampler, self.now, self.wallClock) = (sampler, now, wallClock)
        queue = SpanQueue(capacity: queueSize)
        randomState = Atomic(seed)
    }

    /// Returns nil, without allocating or reading a clock, if the span is not sampled.
    ///
    /// - Parameter began: the start, if that was earlier.
    package func start(
        _ name: @autoclosure () -> String, _ kind: SpanRecord.Kind, parent: SpanContext?, since began: Instant? = nil
    ) -> ActiveSpan? {
        let low = parent?.traceLow ?? random()
        guard sampler.keeps(traceLow: low, isParentSampled: parent?.isSampled) else { return nil }
        return makeSpan(name(), kind, parent: parent, traceLow: low, since: began)
    }

    func makeSpan(_ name: String, _ kind: SpanRecord.Kind, parent: SpanContext?, traceLow: UInt64, since began: Instant?) -> ActiveSpan {
        let (now, wall) = (now(), wallClock())
        // The time keeps IDs distinct between copies of a running virtual machine.
        func makeID() -> UInt64 { max(1, random() ^ UInt64(bitPattern: wall)) }
        let context = SpanContext(
            traceHigh: parent?.traceHigh ?? makeID(), traceLow: traceLow, spanID: makeID(), isSampled: true, state: parent?.state ?? "")
        let began = began ?? now
        let record = SpanRecord(name: name, kind: kind, context: context, parentID: parent?.spanID, start: wall - (now - began).nanoseconds)
        return ActiveSpan(record, began: began, tracer: self)
    }

    /// SplitMix64, which needs no lock.
    private func random() -> UInt64 { mixed(randomState.wrappingAdd(0x9E37_79B9_7F4A_7C15, ordering: .relaxed).newValue) }
}
