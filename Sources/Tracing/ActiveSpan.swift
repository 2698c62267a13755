import PatinaProtocol
import Synchronization

/// The data of a span that is exported.
package struct SpanRecord: Sendable {
    /// The raw values are OTLP's.
    package enum Kind: UInt64, Sendable {
        case server = 2
        case client = 3
        case producer = 4
        case consumer = 5
    }

    package enum Attribute: Hashable, Sendable {
        case text(String)
        case integer(Int64)
    }

    package let name: String
    package let kind: Kind
    package let context: SpanContext
    package let parentID: UInt64?
    /// Nanoseconds since 1970.
    package let start: Int64
    /// By the monotonic clock, so that setting the time does not change it.
    package var duration = Duration.zero
    package var attributes: [(key: String, value: Attribute)] = []
    /// A code. It is never a message, which could quote the client's data.
    package var errorType: String?
}

/// A sampled span. Any thread may use it. Once it has ended, it can still get children, but no longer changes.
package final class ActiveSpan: Sendable {
    package let context: SpanContext
    private let tracer: Tracer
    private let began: Instant
    private let record: Mutex<SpanRecord?>

    init(_ record: SpanRecord, began: Instant, tracer: Tracer) {
        (context, self.began, self.tracer) = (record.context, began, tracer)
        self.record = Mutex(record)
    }

    package var elapsed: Duration { tracer.now() - began }

    package func child(_ name: String, _ kind: SpanRecord.Kind) -> ActiveSpan {
        tracer.makeSpan(name, kind, parent: context, traceLow: context.traceLow, since: nil)
    }

    package func set(_ key: String, _ text: String) {
        set(key, .text(String(decoding: text.utf8.prefix(TraceLimits.attributeBytes), as: UTF8.self)))
    }

    package func set(_ key: String, _ number: some BinaryInteger) { set(key, .integer(Int64(clamping: number))) }

    private func set(_ key: String, _ value: SpanRecord.Attribute) {
        record.withLock { record in
            record?.attributes.removeAll { $0.key == key }
            record?.attributes.append((key, value))
        }
    }

    func set(_ version: ActorVersion) {
        set("patina.actor", version.actor.description)
        set("patina.version", version.version)
    }

    /// Makes this span the parent of a version's merges on other hosts. Call it before the node learns of the version.
    package func wrote(_ version: ActorVersion) {
        set(version)
        let now = tracer.now()
        tracer.writes.withLock { _ = $0.insert(context, for: version, now: now) }
    }

    /// Marks the span as failed without ending it.
    package func fail(_ errorType: String) { record.withLock { $0?.errorType = errorType } }

    package func end(errorType: String? = nil, at instant: Instant? = nil) {
        guard var finished = record.withLock({ $0.take() }) else { return }
        (finished.duration, finished.errorType) = (max(.zero, (instant ?? tracer.now()) - began), finished.errorType ?? errorType)
        tracer.queue.append(finished)
    }
}
