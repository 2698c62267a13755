import PatinaStore
import Synchronization

/// The memory that results of followed queries may take together, those included that other threads are finding.
///
/// Where several runs find more than there is room for, the one that has found most goes on, and others give way: so each time one of them
/// comes to its end, as a result or as one that is too large by itself. Until those others look up, at most the same again is taken.
final class ResultRoom: Sendable {
    private let limit: Int
    private let used = Atomic<Int>(0)
    /// What runs have found that are in no result yet. Some of them may be refused themselves.
    private let unfinished = Atomic<Int>(0)
    /// Those that still look for rows.
    private let runs = Mutex<[Finds]>([])

    /// What a run has found so far.
    private final class Finds: Sendable {
        let bytes = Atomic<Int>(0)
        /// Another one has found more, and needs the room.
        let givesWay = Atomic<Bool>(false)
    }

    /// - Parameter limit: bytes.
    init(limit: Int) { self.limit = limit }

    /// Bytes that are left; fewer than none when a result has grown too large.
    var spare: Int { limit - used.load(ordering: .relaxed) }

    /// Why a result is refused that is too large: for now alone, while others are still being found.
    func judged(_ error: StoreError) -> StoreError {
        guard case .tooLarge = error, unfinished.load(ordering: .relaxed) > 0 else { return error }
        return Self.refusedForNow
    }

    private static let refusedForNow = StoreError.busy(
        message: "the results of followed queries take too much memory while others are being found: try again later")

    /// Counts what a result takes more than before; less when negative.
    func add(_ bytes: Int) { used.add(bytes, ordering: .relaxed) }

    /// Whether a run may go on although there is no room: others that have found less give way to it.
    private func makeWay(for run: Finds) -> Bool {
        runs.withLock { runs in
            let bytes = run.bytes.load(ordering: .relaxed)
            let others = runs.filter { $0 !== run }.map { (run: $0, bytes: $0.bytes.load(ordering: .relaxed)) }
            guard !run.givesWay.load(ordering: .relaxed), others.allSatisfy({ $0.bytes <= bytes }) else { return false }
            var missing = -spare
            guard others.reduce(0, { $0 + $1.bytes }) >= missing else { return false }
            for other in others.sorted(by: { $0.bytes > $1.bytes }) where missing > 0 {
                other.run.givesWay.store(true, ordering: .relaxed)
                missing -= other.bytes
            }
            return true
        }
    }

    /// Rows that were found and are in no result yet. They count until this is gone, or `giveBack` is called.
    final class Share: Sendable {
        private let room: ResultRoom
        /// Bytes that need not be taken: those of the result that the rows take the place of.
        private let own: Int
        private let finds = Finds()
        /// There would have been room without what others were finding.
        private let isRefusedForNow = Atomic<Bool>(false)

        init(_ room: ResultRoom, own: Int) {
            self.room = room
            self.own = own
        }

        deinit { giveBack() }

        /// The run begins, perhaps anew.
        func begin() {
            giveBack()
            finds.givesWay.store(false, ordering: .relaxed)
            room.runs.withLock { $0.append(finds) }
        }

        /// Makes sure that there is room for so many bytes in all. False when there is none.
        func grow(to bytes: Int) -> Bool {
            guard !finds.givesWay.load(ordering: .relaxed) else { return refuse(forNow: true) }
            let more = bytes - own - finds.bytes.load(ordering: .relaxed)
            guard more > 0 else { return true }
            room.add(more)
            room.unfinished.add(more, ordering: .relaxed)
            finds.bytes.add(more, ordering: .relaxed)
            if room.spare >= 0 || room.makeWay(for: finds) { return true }
            let others = room.unfinished.load(ordering: .relaxed) - finds.bytes.load(ordering: .relaxed)
            return refuse(forNow: room.spare + others >= 0)
        }

        private func refuse(forNow isPassing: Bool) -> Bool {
            isRefusedForNow.store(isPassing, ordering: .relaxed)
            return false
        }

        /// All is found, and gives way to nobody any more.
        func finish() { room.runs.withLock { $0.removeAll { $0 === finds } } }

        /// Why a run has ended that found no room: for now alone, or because its result is too large by itself.
        func judged(_ error: StoreError) -> StoreError {
            guard case .tooLarge = error, isRefusedForNow.load(ordering: .relaxed) else { return error }
            return ResultRoom.refusedForNow
        }

        func giveBack() {
            finish()
            let bytes = finds.bytes.exchange(0, ordering: .relaxed)
            room.add(-bytes)
            room.unfinished.subtract(bytes, ordering: .relaxed)
        }
    }
}
