import PatinaCore
import PatinaIO
import Synchronization

/// Bounds what long answers take: each is put together whole, one after the other, and kept until its client has it.
///
/// Whether an answer is long is known once it is there. So each is put together in its turn; a long one for which there is no room then is
/// let go, and put together again once there is. Clients that stop reading hold up long answers alone.
final class AnswerRoom: Sendable {
    enum Limits {
        /// Answers that wait for their turn, and how long.
        static let waiting = 10_000
        static let patience: Duration = .seconds(10)
    }

    /// The right to put an answer together, and the room that it has then; both end when this is let go.
    final class Place: Sendable {
        private let room: AnswerRoom
        private let bytes = Atomic<Int>(-1)

        fileprivate init(_ room: AnswerRoom) { self.room = room }

        deinit {
            let bytes = bytes.load(ordering: .relaxed)
            room.change { state in if bytes < 0 { state.isBusy = false } else { state.bytes -= bytes } }
        }

        /// The answer is there; the next one may be put together.
        ///
        /// - Parameter isLong: it is kept for longer than a moment.
        /// - Returns: false when there is no room for it: let go of it and of this place, and enter again for a long one.
        func made(_ count: Int, isLong: Bool) -> Bool {
            var fits = true
            room.change { state in
                fits = !isLong || state.bytes <= room.limit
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
        /// Those that are known to need room.
        var waitingForRoom: [OneShot<Void>] = []
    }

    private let limit: Int
    private let state = Mutex(State())

    /// - Parameter limit: bytes of answers beside which another one is begun.
    init(limit: Int) { self.limit = limit }

    /// Nil when it takes too long.
    ///
    /// - Parameter isLong: `made` has said that there was no room.
    func enter(isLong: Bool = false) async -> Place? {
        let line = isLong ? \State.waitingForRoom : \State.waiting
        let turn = OneShot<Void>()
        let isWaiting = state.withLock { state in
            guard state[keyPath: line].count < Limits.waiting else { return false }
            state[keyPath: line].append(turn)
            return true
        }
        guard isWaiting else { return nil }
        change { _ in }
        _ = await turn.wait(atMost: Limits.patience)
        // It may have come just now.
        let hasGivenUp = state.withLock { state in
            guard let place = state[keyPath: line].firstIndex(where: { $0 === turn }) else { return false }
            state[keyPath: line].remove(at: place)
            return true
        }
        return hasGivenUp ? nil : Place(self)
    }

    /// Changes what is taken, and lets the next one in.
    private func change(_ body: (inout State) -> Void) {
        let next = state.withLock { state -> OneShot<Void>? in
            body(&state)
            guard !state.isBusy else { return nil }
            if state.bytes <= limit, !state.waitingForRoom.isEmpty {
                state.isBusy = true
                return state.waitingForRoom.removeFirst()
            }
            guard !state.waiting.isEmpty else { return nil }
            state.isBusy = true
            return state.waiting.removeFirst()
        }
        next?.complete(())
    }
}
