import PatinaCore
import PatinaIO
import PatinaWeb

/// Asks the resolver for names, each once for all who want it at the same time. What finds no thread waits for one.
///
/// A name whose servers are silent takes a thread for many seconds. However many of them there are, they have only a part of the threads
/// once that is known, and others come first.
final class NameLookups: Sendable {
    /// Names that are asked for at once, a thread each.
    static let threads = 256
    /// So many of these parts are for names that had no answer last time.
    private static let partForSilent = (of: 4, taken: 3)
    /// Names that wait: as many as there may be checks on a host, and redirects of some of them.
    static let waitingNames = 16_384

    private typealias Answer = OneShot<Result<[Address], HTTPClientError>>

    /// Names in their order.
    private struct Line {
        private var names: [String] = []
        /// How many of them have a thread by now.
        private var taken = 0

        var count: Int { names.count - taken }

        mutating func append(_ name: String) { names.append(name) }

        /// The one that waits longest; nil: none does.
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
        /// Those that had no answer last time.
        var silent: Set<String> = []
        var waiting = Line()
        var waitingSilent = Line()
        var threads = 0
        /// Of them, those that ask for silent names.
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
            // Whoever makes names up has these forgotten, and no more.
            if silent.count >= NameLookups.waitingNames { silent = [] }
            silent.insert(name)
        }
    }

    private let threads: Int
    private let resolve: @Sendable (String) throws(HTTPClientError) -> [Address]
    private let state = Monitor(State())

    /// - Parameter resolve: blocks until there is an answer.
    init(threads: Int = NameLookups.threads, _ resolve: @escaping @Sendable (String) throws(HTTPClientError) -> [Address]) {
        self.threads = threads
        self.resolve = resolve
    }

    /// Those that the resolver knows now. Cancelling the task ends the wait.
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

    /// Looks up one name after the other, until none waits.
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
