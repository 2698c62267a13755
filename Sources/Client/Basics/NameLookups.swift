import PatinaCore
import PatinaIO
import PatinaWeb

/// A thread pool for blocking DNS lookups. Concurrent lookups of one name are merged, and lookups queue when all threads are busy.
///
/// A name whose servers do not respond occupies a thread for many seconds. Names that failed last time therefore get only some of the
/// threads, and other names go first.
final class NameLookups: Sendable {
    /// The maximum number of concurrent lookups, each on its own thread.
    static let threads = 256
    /// The fraction of the threads that may serve names that failed last time.
    private static let partForSilent = (of: 4, taken: 3)
    /// The maximum number of queued names: enough for all health checks of a host and some redirects.
    static let waitingNames = 16_384

    private typealias Answer = OneShot<Result<[Address], HTTPClientError>>

    /// A FIFO queue of names.
    private struct Line {
        private var names: [String] = []
        /// The number of names already dequeued.
        private var taken = 0

        var count: Int { names.count - taken }

        mutating func append(_ name: String) { names.append(name) }

        /// The oldest name, or nil if the queue is empty.
        mutating func next() -> String? {
            guard taken < names.count else { return nil }
            let name = names[taken]
            taken += 1
            if 2 * taken > names.count {
                names.removeFirst(taken)
                taken = 0
            }
            return name
        }
    }

    private struct State {
        var answers: [String: Answer] = [:]
        /// The names whose last lookup failed.
        var silent: Set<String> = []
        var waiting = Line()
        var waitingSilent = Line()
        var threads = 0
        /// The threads that are looking up such names.
        var threadsForSilent = 0

        mutating func append(_ name: String) {
            if silent.contains(name) { waitingSilent.append(name) } else { waiting.append(name) }
        }

        mutating func next(silentAtMost limit: Int) -> (name: String, isSilent: Bool)? {
            if let name = waiting.next() { return (name, false) }
            guard threadsForSilent < limit, let name = waitingSilent.next() else { return nil }
            threadsForSilent += 1
            return (name, true)
        }

        mutating func note(_ name: String, isAnswered: Bool) {
            guard !isAnswered else {
                silent.remove(name)
                return
            }
            // Bounds the set, even if a caller keeps inventing names.
            if silent.count >= NameLookups.waitingNames { silent = [] }
            silent.insert(name)
        }
    }

    private let threads: Int
    private let resolve: @Sendable (String) throws(HTTPClientError) -> [Address]
    private let state = Monitor(State())

    /// - Parameter resolve: blocks until the lookup is done.
    init(threads: Int = NameLookups.threads, _ resolve: @escaping @Sendable (String) throws(HTTPClientError) -> [Address]) {
        self.threads = threads
        self.resolve = resolve
    }

    /// Looks the name up. Cancelling the task ends the wait.
    func addresses(of name: String) async throws(HTTPClientError) -> [Address] {
        let (answer, needsThread) = state.withLock { state -> (Answer?, Bool) in
            if let answer = state.answers[name] { return (answer, false) }
            guard state.waiting.count + state.waitingSilent.count < Self.waitingNames else { return (nil, false) }
            let answer = Answer()
            state.answers[name] = answer
            state.append(name)
            guard state.threads < threads else { return (answer, false) }
            state.threads += 1
            return (answer, true)
        }
        guard let answer else { throw .unreachable(reason: "\(Self.waitingNames) other names wait for the resolver") }
        if needsThread { startThread(named: "patina-resolver") { [self] in work() } }
        guard let result = await answer.wait() else { throw .cancelled }
        return try result.get()
    }

    /// Looks up queued names until none is left.
    private func work() {
        let limit = max(1, threads * Self.partForSilent.taken / Self.partForSilent.of)
        while true {
            let next = state.withLock { state -> (name: String, isSilent: Bool)? in
                let next = state.next(silentAtMost: limit)
                if next == nil { state.threads -= 1 }
                return next
            }
            guard let (name, isSilent) = next else { return }
            let result = Result { () throws(HTTPClientError) in try resolve(name) }
            let isAnswered = if case .success = result { true } else { false }
            let answer = state.withLock { state -> Answer? in
                if isSilent { state.threadsForSilent -= 1 }
                state.note(name, isAnswered: isAnswered)
                return state.answers.removeValue(forKey: name)
            }
            answer?.complete(result)
        }
    }
}
