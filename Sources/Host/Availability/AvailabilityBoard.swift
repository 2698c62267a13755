import PatinaProtocol
import Synchronization

/// Publishes a host's `HostView` to other threads.
package final class AvailabilityBoard: Sendable {
    private struct State {
        var value: HostView
        var observers: [@Sendable () -> Void] = []
        var hosts: [ActorID: ServiceHost] = [:]
        var hostObservers: [@Sendable () -> Void] = []
    }

    private let state: Mutex<State>

    package init(_ view: HostView = HostView()) { state = Mutex(State(value: view)) }

    package var current: HostView { state.withLock { $0.value } }

    /// Cheaper than `current`, for checks on every request.
    package var mayAnswer: Bool { state.withLock { $0.value.mayAnswer } }
    package var mayServeCatalog: Bool { state.withLock { $0.value.mayServeCatalog } }
    package var mayAnswerEmpty: Bool { state.withLock { $0.value.mayAnswerEmpty } }
    package var lastContact: Instant? { state.withLock { $0.value.lastContact } }

    /// Calls `observer` after every change for as long as the board exists, on the node's event loop. It must not block.
    package func observe(_ observer: @escaping @Sendable () -> Void) { state.withLock { $0.observers.append(observer) } }

    package func publish(_ view: HostView) {
        let observers = state.withLock { state in
            defer { state.value = view }
            return state.value == view ? [] : state.observers
        }
        for observer in observers { observer() }
    }

    // MARK: The members, for the service catalog

    package var hosts: [ActorID: ServiceHost] { state.withLock { $0.hosts } }

    /// Like `observe`, for changes of `hosts`.
    package func observeHosts(_ observer: @escaping @Sendable () -> Void) { state.withLock { $0.hostObservers.append(observer) } }

    package func publish(_ changes: ServiceHostChanges) {
        let observers = state.withLock { state in
            for (actor, host) in changes { state.hosts[actor] = host }
            return state.hostObservers
        }
        for observer in observers { observer() }
    }
}
