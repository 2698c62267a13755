import PatinaCore
import PatinaIO
import Synchronization

/// Bounds the memory of large Consul API responses, which are built whole, one at a time, and kept until the client has read them.
///
/// A response's size is known only after it is built. A large one that exceeds the budget is discarded and rebuilt once memory is free, so
/// clients that stop reading delay only other large responses.
final class ResponseBudget: Sendable {
    enum Limits {
        /// The maximum number of waiting responses, and how long each waits.
        static let waiting = 10_000
        static let timeout: Duration = .seconds(10)
    }

    /// Permission to build one response, and then the memory it occupies. Both are released with this object.
    final class Place: Sendable {
        private let budget: ResponseBudget
        private let bytes = Atomic<Int>(-1)

        fileprivate init(_ budget: ResponseBudget) { self.budget = budget }

        deinit {
            let bytes = bytes.load(ordering: .relaxed)
            budget.change { state in if bytes < 0 { state.isBusy = false } else { state.bytes -= bytes } }
        }

        /// Reports that the response is built, so that the next one can start.
        ///
        /// - Parameter isLong: the response will be kept for more than a moment.
        /// - Returns: false if it exceeds the budget. Release the response and this object, and enter again with `isLong`.
        func made(_ count: Int, isLong: Bool) -> Bool {
            var fits = true
            budget.change { state in
                fits = !isLong || state.bytes <= budget.limit
                state.isBusy = false
                if fits { state.bytes += count }
            }
            bytes.store(fits ? count : 0, ordering: .relaxed)
            return fits
        }
    }

    private struct State {
        var isBusy = false
        var bytes = 0
        var waiting: [OneShot<Void>] = []
        /// Responses that are known to need memory from the budget.
        var waitingForBudget: [OneShot<Void>] = []
    }

    private let limit: Int
    private let state = Mutex(State())

    /// - Parameter limit: no further large response is accepted while those in flight exceed this many bytes.
    init(limit: Int) { self.limit = limit }

    /// Waits for a turn. Returns nil on timeout.
    ///
    /// - Parameter isLong: an earlier attempt exceeded the budget.
    func enter(isLong: Bool = false) async -> Place? {
        let line = isLong ? \State.waitingForBudget : \State.waiting
        let turn = OneShot<Void>()
        let isWaiting = state.withLock { state in
            guard state[keyPath: line].count < Limits.waiting else { return false }
            state[keyPath: line].append(turn)
            return true
        }
        guard isWaiting else { return nil }
        change { _ in }
        _ = await turn.wait(atMost: Limits.timeout)
        // The turn may have been granted just after the timeout.
        let hasGivenUp = state.withLock { state in
            guard let place = state[keyPath: line].firstIndex(where: { $0 === turn }) else { return false }
            state[keyPath: line].remove(at: place)
            return true
        }
        return hasGivenUp ? nil : Place(self)
    }

    /// Updates the state and admits the next waiter.
    private func change(_ body: (inout State) -> Void) {
        let next = state.withLock { state -> OneShot<Void>? in
            body(&state)
            guard !state.isBusy else { return nil }
            if state.bytes <= limit, !state.waitingForBudget.isEmpty {
                state.isBusy = true
                return state.waitingForBudget.removeFirst()
            }
            guard !state.waiting.isEmpty else { return nil }
            state.isBusy = true
            return state.waiting.removeFirst()
        }
        next?.complete(())
    }
}
