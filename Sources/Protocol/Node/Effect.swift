/// An action that a node asks its engine (the simulator or the runtime) to perform. Effects are plain values, named in the imperative.
public enum Effect: Hashable, Sendable {
    /// Send an unreliable datagram of at most `Limits.datagramBytes`.
    case sendDatagram(to: Address, bytes: [UInt8])
    /// Send a reliable message, independently of all others. It is delivered whole or not at all, in any order.
    case sendMessage(to: Address, bytes: [UInt8])
    case openSession(SessionID, to: Address)
    case writeSession(SessionID, bytes: [UInt8])
    /// Nothing more will be written; the peer may still write.
    case finishSession(SessionID)
    /// Abort the session in both directions.
    case resetSession(SessionID)
    case store(StoreOperation, StoreToken)
    /// Update the members table. The node does not wait for this, and consecutive updates may be written together.
    case showMembers(MemberChanges)
    /// Deliver `Event.deadlinePassed(timer)` at the given time. Timers are never cancelled; a stale one is ignored.
    case schedule(Timer, at: Instant)
    case notify(Notice)
    case measure(Measurement)
}

/// The buffer that a node appends its effects to. The engine reuses it from event to event, so that the hot path does not allocate.
public struct Effects: Sendable {
    public private(set) var items: [Effect] = []
    /// The engine handles these after the effects.
    package private(set) var notifications: [NodeNotification] = []

    public init() {}

    public var isEmpty: Bool { items.isEmpty }
    public mutating func append(_ effect: Effect) { items.append(effect) }

    mutating func append(notification: NodeNotification) { notifications.append(notification) }

    mutating func append(task: StoreTask, _ token: StoreToken) { items.append(.store(StoreOperation(task), token)) }

    /// Passes the effects to `body` in order and empties the buffer, keeping its capacity.
    public mutating func drain(_ body: (Effect) throws -> Void) rethrows {
        defer {
            if !items.isEmpty { items.removeAll(keepingCapacity: true) }
            if !notifications.isEmpty { notifications.removeAll(keepingCapacity: true) }
        }
        try items.drain(body)
    }

    /// As above, and then the notifications.
    package mutating func drain(_ body: (Effect) -> Void, thenNotifications handle: (NodeNotification) -> Void) {
        items.drain(body)
        guard !notifications.isEmpty else { return }
        for item in notifications { handle(item) }
        notifications.removeAll(keepingCapacity: true)
    }
}

extension Effects: EffectSink {
    mutating func send(_ message: [UInt8], to address: Address, as kind: Measurement.MessageClass) {
        append(.sendMessage(to: address, bytes: message))
        append(.measure(.sent(kind, bytes: message.count)))
    }

    mutating func send(datagram: [UInt8], to address: Address, as kind: Measurement.MessageClass) {
        append(.sendDatagram(to: address, bytes: datagram))
        append(.measure(.sent(kind, bytes: datagram.count)))
    }

    mutating func notify(_ notice: Notice) { append(.notify(notice)) }
    mutating func measure(_ measurement: Measurement) { append(.measure(measurement)) }
    mutating func scheduleConfirmationTimer(at instant: Instant) { append(.schedule(.node(.confirmation), at: instant)) }
    mutating func scheduleHealthTimer(at instant: Instant) { append(.schedule(.healthGossipDue, at: instant)) }
}

/// A deadline that a node has scheduled. Each state machine has its own timer type.
public enum Timer: Hashable, Sendable {
    case membership(Membership.Timer)
    case broadcast(Broadcast.Timer)
    case sync(Sync.Timer)
    /// A timer of the node itself.
    case node(Node.Timer)
}
