import PatinaCore
import PatinaIO
import PatinaLogging
import PatinaTracing
import Synchronization

/// Sends finished spans to a collector, one batch at a time.
package final class SpanExporter: Sendable {
    /// The delays between the attempts for one batch, before jitter.
    private static let backoff: [Duration] = [1, 2, 4, 8, 16].map { Duration.seconds($0) }
    /// The longest delay that a collector can ask for.
    private static let maximumDelay = Duration.seconds(300)
    private static let flushTimeout = Duration.seconds(1)
    private static let warningInterval = Duration.seconds(3_600)
    private static let reasonBytes = 200

    private let queue: SpanQueue
    private let settings: ExportSettings
    private let resource: [String: String]
    private let client: CollectorClient
    private let logger: Logger
    private let stopping = OneShot<Void>()
    private let flushed = OneShot<Void>()
    private let task = Mutex<Task<Void, Never>?>(nil)
    /// Completed to end the current wait for a full batch.
    private let batchReady = Mutex(OneShot<Void>())
    /// When each warning may be logged again.
    private let nextWarning = Mutex<[String: Instant]>([:])

    /// Starts exporting.
    ///
    /// - Parameter resource: the attributes of this agent. Those of the settings override them.
    package init(_ queue: SpanQueue, _ settings: ExportSettings, resource: [String: String], userAgent: String, logger: Logger) {
        (self.queue, self.settings, self.logger) = (queue, settings, logger)
        self.resource = resource.merging(settings.resource) { $1 }
        client = CollectorClient(settings, userAgent: userAgent)
        logger.info("exporting traces", metadata: ["collector": "\(settings.url)", "protocol": settings.wireProtocol.rawValue])
        let running = Task { await run() }
        task.withLock { $0 = running }
    }

    /// Sends the remaining spans, until the first failure, `flushTimeout` or the deadline.
    package func stop(by deadline: Instant) async {
        stopping.complete(())
        batchReady.withLock { $0 }.complete(())
        // A separate task, so that the spans are sent even if the caller was cancelled.
        await Task { _ = await flushed.wait(atMost: max(.zero, min(Self.flushTimeout, deadline - .now))) }.value
        task.withLock { $0.take() }?.cancel()
    }

    private func run() async {
        defer { flushed.complete(()) }
        while true {
            let ready = OneShot<Void>()
            batchReady.withLock { $0 = ready }
            queue.notify(at: settings.batchSize) { ready.complete(()) }
            if stopping.current == nil { _ = await ready.wait(atMost: settings.batchDelay) }
            let isFlushing = stopping.current != nil
            let batch = queue.take(atMost: settings.batchSize)
            let isAnswered = batch.isEmpty ? false : await export(batch)
            if isFlushing && !isAnswered || Task.isCancelled { return }
        }
    }

    /// Returns false if every attempt failed.
    private func export(_ batch: [SpanRecord]) async -> Bool {
        let message = ExportRequest.encode(batch, resource: resource)
        var delays = Self.backoff[...]
        while true {
            switch await client.send(message) {
            case .answered(let count, let reason):
                let rejected = min(count, batch.count)
                if rejected > 0 { warn("the trace collector rejected spans", reason) }
                queue.count { counters in
                    counters.exported += batch.count - rejected
                    counters.rejected += rejected
                }
                return true
            case .retry(let reason, let requested):
                warn("cannot export traces; check the collector's address and protocol", reason)
                guard stopping.current == nil, let delay = delays.popFirst() else {
                    queue.count { $0.undelivered += batch.count }
                    _ = await stopping.wait(atMost: min(Self.maximumDelay, requested))
                    return false
                }
                _ = await stopping.wait(atMost: min(Self.maximumDelay, max(requested, delay * Double.random(in: 0.8...1.2))))
            }
        }
    }

    private func warn(_ message: String, _ reason: String) {
        guard nextWarning.withLock({ $0[message, default: .zero] <= .now }), !Task.isCancelled else { return }
        nextWarning.withLock { $0[message] = .now + Self.warningInterval }
        let reason = String(decoding: reason.utf8.prefix(Self.reasonBytes), as: UTF8.self)
        logger.warning(
            "\(message)", metadata: ["collector": "\(settings.url)", "protocol": settings.wireProtocol.rawValue, "reason": reason])
    }
}
