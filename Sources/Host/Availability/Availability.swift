import PatinaProtocol
import Synchronization

/// How far a node's knowledge of its cluster can be trusted. DNS, the Consul API and templates use it to tell "does not exist" from "not
/// known here". The defaults describe a healthy node.
package struct Availability: Hashable, Sendable {
    /// The database has caught up with this cluster at some time, or is the cluster's first.
    package var hasSynced = true
    /// The node has received what its peers had when it started, or has stopped waiting for peers.
    package var isCurrent = true
    /// The result of `/v1/ready`.
    package var isReady = true
    /// `__patina_members` lists all members, either as they are or as the previous run knew them.
    package var knowsMembers = true
    /// The states in `__patina_members` may be wrong, because the node has just restarted or may be cut off.
    package var doubtsMembers = false
    /// The node has caught up since it started, and can store what it receives. Otherwise an empty answer may be wrong.
    package var isCopyCurrent = true
    /// Members that count as down here but may well be running, because this node may be the one that is cut off.
    package var lostMembers: Set<ActorID> = []
    /// The lost members' last known health is still served. Afterwards, queries that depend on it fail.
    package var servesLastKnown = true
    /// The node has lost most of its members at once.
    package var isIsolated = false
    /// The node has accepted the loss of more members than it has left.
    package var isInMinority = false
    /// When the node was last in contact with its cluster; nil while it is in contact.
    package var lastContact: Instant?
    /// Set once the node has been removed from its cluster: a message that says so, and how to join again.
    package var removal: String?

    package init() {}
}

/// Publishes a node's `Availability` to other threads.
package final class AvailabilityBoard: Sendable {
    private struct State {
        var value: Availability
        var observers: [@Sendable () -> Void] = []
        var hosts: [ActorID: ServiceHost] = [:]
        var hostObservers: [@Sendable () -> Void] = []
    }

    private let state: Mutex<State>

    package init(_ availability: Availability = Availability()) { state = Mutex(State(value: availability)) }

    package var current: Availability { state.withLock { $0.value } }

    /// Cheaper than `current`, for checks on every request.
    package var hasSynced: Bool { state.withLock { $0.value.hasSynced } }
    package var isCopyCurrent: Bool { state.withLock { $0.value.isCopyCurrent } }
    package var lastContact: Instant? { state.withLock { $0.value.lastContact } }

    /// Calls `observer` after every change for as long as the board exists, on the node's event loop. It must not block.
    package func observe(_ observer: @escaping @Sendable () -> Void) { state.withLock { $0.observers.append(observer) } }

    package func publish(_ availability: Availability) {
        let observers = state.withLock { state in
            defer { state.value = availability }
            return state.value == availability ? [] : state.observers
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
