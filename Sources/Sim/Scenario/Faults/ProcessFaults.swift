import PatinaProtocol

/// Kills the processes of some nodes, and restarts them when the fault ends. Committed data survives.
package struct CrashAction: FaultAction {
    /// The affected nodes, in ascending order.
    package let nodes: [Int]

    package init(nodes: [Int]) {
        self.nodes = nodes
    }
}

/// Makes some nodes leave the cluster gracefully, as SIGTERM does.
package struct LeaveAction: FaultAction {
    package let nodes: [Int]
    /// How long a node may wait for its writes to reach a peer before it leaves.
    package let handover: Duration
    /// A node that never returns refuses further transactions, as an agent does. They could not be replicated.
    package let isFinal: Bool

    package init(nodes: [Int], handover: Duration = .milliseconds(500), isFinal: Bool = false) {
        self.isFinal = isFinal
        self.nodes = nodes
        self.handover = handover
    }
}

/// Pauses some nodes, as SIGSTOP does. Incoming events are queued.
package struct PauseAction: FaultAction {
    package let nodes: [Int]

    package init(nodes: [Int]) {
        self.nodes = nodes
    }
}

/// Adds a processing time to every event on some nodes.
package struct SlowAction: FaultAction {
    package let nodes: [Int]
    package let eventCost: Duration

    package init(nodes: [Int], eventCost: Duration) {
        self.nodes = nodes
        self.eventCost = eventCost
    }
}

/// Closes all connections of some nodes at both ends.
package struct ResetAction: FaultAction {
    package let nodes: [Int]

    package init(nodes: [Int]) {
        self.nodes = nodes
    }
}

/// Makes the certificates of some nodes invalid. Their connections close, and new handshakes are refused.
package struct CertificateAction: FaultAction {
    package let nodes: [Int]
    package let partition: Partition
}

extension FaultKind {
    /// The fault kinds that affect processes.
    package static let processes: [FaultKind] = [
        FaultKind("crash", "the process is killed; committed data survives", keys: [.select], engines: [.sim, .live]) { planning in
            planning.whole(CrashAction(nodes: planning.nodes()))
        },
        FaultKind(
            "permanent-crash", "the process is killed and never restarts", keys: [.select], lasts: false, engines: [.sim, .live]
        ) { planning in
            [TimedAction(start: planning.start, end: nil, action: CrashAction(nodes: planning.nodes()))]
        },
        FaultKind(
            "restart", "the process leaves gracefully, exits a second later, and restarts",
            keys: [.select, FaultKey("down", .durations, .durations(.seconds(1)...(.seconds(1))), "how long each process stays down")],
            lasts: false, engines: [.sim, .live]
        ) { planning in
            let nodes = planning.nodes()
            let stop = planning.start + .seconds(1)
            return [
                TimedAction(start: planning.start, end: planning.start, action: LeaveAction(nodes: nodes)),
                TimedAction(start: stop, end: stop + planning.drawn("down"), action: CrashAction(nodes: nodes)),
            ]
        },
        FaultKind(
            "shutdown", "the process hands its writes over to a peer, leaves gracefully, and never restarts",
            keys: [
                .select, FaultKey("timeout", .duration, .duration(.seconds(5)), "the time until it exits, like `perf.shutdown_timeout`"),
            ],
            lasts: false, engines: [.sim, .live]
        ) { planning in
            let (nodes, timeout) = (planning.nodes(), planning.duration("timeout"))
            let leave = LeaveAction(nodes: nodes, handover: max(timeout - .milliseconds(1_500), .zero), isFinal: true)
            return [
                TimedAction(start: planning.start, end: planning.start, action: leave),
                TimedAction(start: planning.start + timeout, end: nil, action: CrashAction(nodes: nodes)),
            ]
        },
        FaultKind(
            "flap", "each node crashes and restarts repeatedly, independently of the others",
            keys: [
                .select, FaultKey("up", .durations, .durations(.seconds(2)...(.seconds(6))), "how long it stays up"),
                FaultKey("down", .durations, .durations(.milliseconds(500)...(.seconds(3))), "how long it stays down"),
            ], engines: [.sim, .live]
        ) { planning in
            var firings: [TimedAction] = []
            for node in planning.nodes() {
                var now = planning.start
                while now < planning.last, firings.count < FaultPlan.occurrencesMaximum {
                    let end = min(now + max(.milliseconds(1), planning.drawn("down")), planning.last)
                    firings.append(TimedAction(start: now, end: end, action: CrashAction(nodes: [node])))
                    now = end + max(.milliseconds(1), planning.drawn("up"))
                }
            }
            return firings
        },
        FaultKind(
            "pause", "the machine is paused, as by SIGSTOP; incoming traffic is queued", keys: [.select], engines: [.sim, .live]
        ) { planning in
            planning.whole(PauseAction(nodes: planning.nodes()))
        },
        FaultKind(
            "slow-cpu", "every event that a node handles takes extra time",
            keys: [.select, FaultKey("event", .duration, .duration(.milliseconds(2)), "how long one event takes; at most 10s")],
            engines: [.sim, .live]
        ) { planning in
            planning.whole(SlowAction(nodes: planning.nodes(), eventCost: min(.seconds(10), planning.duration("event"))))
        },
        FaultKind(
            "certificate-expiry",
            "the nodes' certificates are rejected: connections close, and each new handshake is refused after a round trip",
            keys: [FaultKey("select", .selector, .selector(.all), "the nodes")], engines: [.sim, .live]
        ) { planning in
            let nodes = planning.nodes()
            var mask = [Bool](repeating: false, count: planning.nodeCount)
            for node in nodes { mask[node] = true }
            return planning.whole(CertificateAction(nodes: nodes, partition: Partition(shape: .alone(mask), refuses: true)))
        },
        FaultKind(
            "connection-reset", "the connections of the nodes are lost at both ends", keys: [.select], lasts: false, engines: [.sim, .live]
        ) { planning in
            planning.whole(ResetAction(nodes: planning.nodes()))
        },
    ]
}
