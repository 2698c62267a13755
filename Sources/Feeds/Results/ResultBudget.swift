import PatinaStore
import Synchronization

/// The memory budget for all subscription results, including those that other threads are still computing.
///
/// A *run* is one evaluation of a subscribed query. If concurrent runs exceed the budget, the largest continues and the others are aborted,
/// so one of them always finishes or proves too large on its own. Until the aborted runs have stopped, memory can reach twice the limit.
final class ResultBudget: Sendable {
    private let limit: Int
    private let used = Atomic<Int>(0)
    /// The bytes held by unfinished runs, some of which may still fail.
    private let unfinished = Atomic<Int>(0)
    /// The runs that are still reading rows.
    private let runs = Mutex<[RunMemory]>([])

    /// The memory of one run so far.
    private final class RunMemory: Sendable {
        let bytes = Atomic<Int>(0)
        /// A larger run needs the memory, so this one must abort.
        let mustAbort = Atomic<Bool>(false)
    }

    /// - Parameter limit: in bytes.
    init(limit: Int) { self.limit = limit }

    /// The unused bytes. Negative if a result has grown too large.
    var spare: Int { limit - used.load(ordering: .relaxed) }

    /// Turns a size error into a temporary one while other runs are unfinished.
    func classified(_ error: StoreError) -> StoreError {
        guard case .tooLarge = error, unfinished.load(ordering: .relaxed) > 0 else { return error }
        return Self.refusedForNow
    }

    private static let refusedForNow = StoreError.busy(
        message: "subscription results take too much memory while other queries are running: try again later")

    /// Adjusts the used bytes, up or down.
    func add(_ bytes: Int) { used.add(bytes, ordering: .relaxed) }

    /// Whether a run may exceed the budget, because smaller runs can be aborted to make up for it.
    private func abortSmallerRuns(for run: RunMemory) -> Bool {
        runs.withLock { runs in
            let bytes = run.bytes.load(ordering: .relaxed)
            let others = runs.filter { $0 !== run }.map { (run: $0, bytes: $0.bytes.load(ordering: .relaxed)) }
            guard !run.mustAbort.load(ordering: .relaxed), others.allSatisfy({ $0.bytes <= bytes }) else { return false }
            var missing = -spare
            guard others.reduce(0, { $0 + $1.bytes }) >= missing else { return false }
            for other in others.sorted(by: { $0.bytes > $1.bytes }) where missing > 0 {
                other.run.mustAbort.store(true, ordering: .relaxed)
                missing -= other.bytes
            }
            return true
        }
    }

    /// A reservation for rows that are not in a result yet. It lasts until deinit or `giveBack`.
    final class Share: Sendable {
        private let budget: ResultBudget
        /// The bytes of the result that the rows will replace, which need no new reservation.
        private let own: Int
        private let finds = RunMemory()
        /// The run would have fitted without the other unfinished runs.
        private let isRefusedForNow = Atomic<Bool>(false)

        init(_ budget: ResultBudget, own: Int) {
            self.budget = budget
            self.own = own
        }

        deinit { giveBack() }

        /// Starts or restarts the run.
        func begin() {
            giveBack()
            finds.mustAbort.store(false, ordering: .relaxed)
            budget.runs.withLock { $0.append(finds) }
        }

        /// Grows the reservation to a total of `bytes`. Returns false if that does not fit.
        func grow(to bytes: Int) -> Bool {
            guard !finds.mustAbort.load(ordering: .relaxed) else { return refuse(forNow: true) }
            let more = bytes - own - finds.bytes.load(ordering: .relaxed)
            guard more > 0 else { return true }
            budget.add(more)
            budget.unfinished.add(more, ordering: .relaxed)
            finds.bytes.add(more, ordering: .relaxed)
            if budget.spare >= 0 || budget.abortSmallerRuns(for: finds) { return true }
            let others = budget.unfinished.load(ordering: .relaxed) - finds.bytes.load(ordering: .relaxed)
            return refuse(forNow: budget.spare + others >= 0)
        }

        private func refuse(forNow isPassing: Bool) -> Bool {
            isRefusedForNow.store(isPassing, ordering: .relaxed)
            return false
        }

        /// Marks the run as complete, so that it can no longer be aborted.
        func finish() { budget.runs.withLock { $0.removeAll { $0 === finds } } }

        /// Turns a size error into a temporary one if only other runs caused it.
        func classified(_ error: StoreError) -> StoreError {
            guard case .tooLarge = error, isRefusedForNow.load(ordering: .relaxed) else { return error }
            return ResultBudget.refusedForNow
        }

        func giveBack() {
            finish()
            let bytes = finds.bytes.exchange(0, ordering: .relaxed)
            budget.add(-bytes)
            budget.unfinished.subtract(bytes, ordering: .relaxed)
        }
    }
}
