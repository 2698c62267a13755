import PatinaProtocol

/// Disconnects the subscription clients of some nodes. They resume from their last change when the fault ends.
package struct ClientAwayAction: FaultAction {
    package let nodes: [Int]
}

/// Stops the subscription clients of some nodes from reading their events.
package struct ClientSlowAction: FaultAction {
    package let nodes: [Int]
}

extension FaultKind {
    /// Faults of subscription clients.
    package static let clients: [FaultKind] = [
        FaultKind(
            "client-away", "the subscription clients of the nodes disconnect, and resume from their last change when they return",
            keys: [.select], engines: [.sim, .live]
        ) { planning in
            planning.whole(ClientAwayAction(nodes: planning.nodes()))
        },
        FaultKind(
            "client-slow", "the subscription clients of the nodes stop reading their events", keys: [.select],
            engines: [.sim, .live]
        ) { planning in
            planning.whole(ClientSlowAction(nodes: planning.nodes()))
        },
    ]
}
