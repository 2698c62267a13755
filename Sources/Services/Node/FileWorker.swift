import PatinaCore
import PatinaIO

/// Runs blocking jobs in order on one thread, which starts on demand and exits when it is idle. Each caller waits for its job, so the
/// number of callers bounds the queue.
final class FileWorker: Sendable {
    private typealias Job = @Sendable () -> Void

    private struct State: Sendable {
        var jobs = Queue<Job>()
        var hasThread = false
    }

    private static let idleLimit = Duration.seconds(2)

    private let state = Monitor(State())

    func run<Value: Sendable>(_ body: @escaping @Sendable () -> Value) async -> Value {
        await withCheckedContinuation { continuation in
            let hadThread = state.withLockSignalling { state in
                state.jobs.append { continuation.resume(returning: body()) }
                defer { state.hasThread = true }
                return state.hasThread
            }
            if !hadThread { startThread(named: "patina-services") { [self] in while let job = next() { job() } } }
        }
    }

    private func next() -> Job? {
        let deadline = Instant.now + Self.idleLimit
        let _: Bool? = state.waitWithDeadline { $0.jobs.isEmpty ? .waiting(until: deadline) : .done(true) }
        return state.withLock { state in
            state.hasThread = !state.jobs.isEmpty
            return state.jobs.popFirst()
        }
    }
}
