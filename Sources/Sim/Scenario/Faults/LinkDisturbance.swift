import PatinaProtocol

/// A temporary degradation of the links of some nodes, such as loss, delay or a bandwidth limit.
package struct LinkDisturbance: Sendable {
    package enum Change: Sendable {
        case loss(UInt32)
        case bursts(LinkModel.Bursts)
        case duplicate(UInt32)
        case reorder(UInt32, delay: Duration)
        case corrupt(UInt32)
        case bandwidth(UInt64, queueBytes: Int)
        /// Limits the uplink or downlink that all connections of a node share.
        case nodeBandwidth(UInt64)
        case latency(ClosedRange<Duration>)
        /// Holds all traffic until the given time, or forever if nil, without losing any.
        case clog(until: Instant?)
        /// Drops larger packets. Connections discover the limit at `known` and then send smaller ones.
        case narrow(bytes: Int, known: Instant)
    }

    package enum Direction: String, Sendable, CaseIterable { case both, out, `in` }

    /// Whether each node is affected.
    package let nodes: [Bool]
    package let direction: Direction
    package let change: Change

    package init(nodes: [Bool], direction: Direction, change: Change) {
        self.nodes = nodes
        self.direction = direction
        self.change = change
    }

    package func touches(from: Int, to: Int) -> Bool {
        switch direction {
        case .both: nodes[from] || nodes[to]
        case .out: nodes[from]
        case .in: nodes[to]
        }
    }

    /// Whether this disturbance contributed to a datagram's fate. Nil if that can be determined only by simulating the link without it.
    package func explains(_ fate: DatagramFate, of bytes: Int) -> Bool? {
        switch change {
        case .loss(let share): share > 0 && fate == .lost
        case .bursts: fate == .lost
        case .corrupt(let share): share > 0 && fate == .corrupted
        case .duplicate(let share): if case .deliveredTwice = fate { share > 0 } else { false }
        case .latency(let added): added.upperBound > .zero
        case .clog: true
        case .narrow(let limit, _): bytes > limit
        // `Network` records the effect when the datagram passes the node's link.
        case .nodeBandwidth: false
        case .reorder, .bandwidth: nil
        }
    }

    /// Degrades a link model, in addition to its existing impairments.
    package func apply(to model: inout LinkModel) {
        switch change {
        case .loss(let share): model.loss = Self.either(model.loss, share)
        case .bursts(let bursts): model.bursts = bursts
        case .duplicate(let share): model.duplicate = Self.either(model.duplicate, share)
        case .reorder(let share, let delay):
            model.reorder = Self.either(model.reorder, share)
            model.reorderDelay = max(model.reorderDelay, delay)
        case .corrupt(let share): model.corrupt = Self.either(model.corrupt, share)
        case .bandwidth(let bandwidth, let queueBytes):
            model.bandwidth = min(model.bandwidth ?? .max, bandwidth)
            model.queueBytes = min(model.queueBytes, queueBytes)
        case .latency(let added):
            model.addedLatency = (model.addedLatency.lowerBound + added.lowerBound)...(model.addedLatency.upperBound + added.upperBound)
        case .clog, .narrow, .nodeBandwidth: break
        }
    }

    /// The probability that at least one of two independent events occurs, in millionths.
    private static func either(_ left: UInt32, _ right: UInt32) -> UInt32 {
        UInt32((UInt64(left) + UInt64(right)) - UInt64(left) * UInt64(right) / 1_000_000)
    }
}

/// Applies a `LinkDisturbance` while the fault lasts.
package struct LinkAction: FaultAction {
    package let disturbance: LinkDisturbance

    package init(disturbance: LinkDisturbance) {
        self.disturbance = disturbance
    }
}
