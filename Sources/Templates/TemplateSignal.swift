import PatinaCore
import PatinaIO

/// Wakes a template's thread when a table changes, a reload is requested or the worker must stop.
final class TemplateSignal: Sendable {
    struct State {
        var hasRung = false
        var isOver = false
        /// True if an operator requested a rendering.
        var isRequested = false
    }

    private let state = Monitor(State())

    func ring() { state.withLockSignalling { $0.hasRung = true } }

    /// Requests a rendering on behalf of an operator.
    func ask() {
        state.withLockSignalling {
            $0.hasRung = true
            $0.isRequested = true
        }
    }

    /// True if an operator has requested a rendering since the last call.
    func takeRequest() -> Bool {
        state.withLock { state in
            defer { state.isRequested = false }
            return state.isRequested
        }
    }

    func end() { state.withLockSignalling { $0.isOver = true } }
    var isRequested: Bool { state.withLock { $0.isRequested } }
    var isOver: Bool { state.withLock { $0.isOver } }

    /// Waits for a signal until the deadline. Returns true if there was one.
    func wait(until deadline: Instant) -> Bool {
        state.waitWithDeadline { state -> Monitor<State>.Outcome<Bool> in
            guard state.hasRung || state.isOver else { return .waiting(until: deadline) }
            state.hasRung = false
            return .done(true)
        } ?? false
    }
}
