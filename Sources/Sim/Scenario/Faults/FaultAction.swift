import PatinaProtocol

/// A concrete effect of an injected fault, such as a crash of particular nodes, with all random choices already made by the `FaultPlan`.
///
/// It is only a description. Simulated and live runs implement it separately; the simulator does so through `SimulatedFault`.
package protocol FaultAction: Sendable {}

/// An action with its start and end time. Most faults plan one each time they fire, and flapping or rolling faults plan several.
package struct TimedAction {
    package var start: Instant
    /// When the fault heals; nil if it is permanent.
    package var end: Instant?
    package var action: any FaultAction
}

/// The input from which a `FaultKind` plans one occurrence of a fault: the fault's settings in the scenario, its start and end, and its
/// random stream.
package struct FaultPlanning {
    package let fault: Fault
    package let scenario: Scenario
    package let start: Instant
    /// Nil if the fault never heals. Equal to `start` for an instantaneous fault.
    package let end: Instant?
    package var random: Random
    /// The nodes chosen for `select`, or nil if the kind has not asked for them.
    private(set) var selected: [Int]?

    package init(fault: Fault, scenario: Scenario, start: Instant, end: Instant?, random: Random) {
        self.fault = fault
        self.scenario = scenario
        self.start = start
        self.end = end
        self.random = random
    }

    package var nodeCount: Int { scenario.topology.nodes }
    /// The end of the firing, or the end of the run if it never heals.
    package var last: Instant { end ?? .zero + scenario.duration }

    /// Plans a single action for the whole duration.
    package func whole(_ action: any FaultAction) -> [TimedAction] { [TimedAction(start: start, end: end, action: action)] }

    /// Chooses the nodes for a selector, in ascending order.
    package mutating func nodes(_ key: String = "select") -> [Int] {
        guard case .selector(let selector) = value(key) else { wrongForm(key) }
        let nodes = selector.choose(from: scenario.topology, taken: [Bool](repeating: false, count: nodeCount), using: &random)
        if key == "select" { selected = nodes }
        return nodes
    }

    /// Chooses the side of each node. Unselected nodes get `Partition.noSide`.
    package mutating func sides(_ key: String = "sides") -> [UInt8] {
        guard case .sides(let sides) = value(key) else { wrongForm(key) }
        var taken = [Bool](repeating: false, count: nodeCount)
        var sideOf = [UInt8](repeating: Partition.noSide, count: nodeCount)
        for (side, selectors) in sides.enumerated() {
            for selector in selectors {
                for node in selector.choose(from: scenario.topology, taken: taken, using: &random) {
                    taken[node] = true
                    sideOf[node] = UInt8(side)
                }
            }
        }
        return sideOf
    }

    package func word(_ key: String) -> String {
        guard case .word(let word) = value(key) else { wrongForm(key) }
        return word
    }

    package func names(_ key: String) -> [String] {
        guard case .statements(let names) = value(key) else { wrongForm(key) }
        return names
    }

    /// The value of a key that is a fraction, in millionths.
    package func share(_ key: String) -> UInt32 {
        guard case .share(let share) = value(key) else { wrongForm(key) }
        return share
    }

    package func duration(_ key: String) -> Duration {
        guard case .duration(let duration) = value(key) else { wrongForm(key) }
        return duration
    }

    /// Chooses a random duration from a key's range.
    package mutating func drawn(_ key: String) -> Duration {
        guard case .durations(let range) = value(key) else { wrongForm(key) }
        return random.duration(in: range)
    }

    package func durations(_ key: String) -> ClosedRange<Duration> {
        guard case .durations(let range) = value(key) else { wrongForm(key) }
        return range
    }

    package func count(_ key: String) -> Int {
        guard case .count(let count) = value(key) else { wrongForm(key) }
        return count
    }

    package func bytes(_ key: String) -> Int {
        guard case .bytes(let bytes) = value(key) else { wrongForm(key) }
        return bytes
    }

    /// The value of a key that is a bandwidth, in bits per second.
    package func bandwidth(_ key: String) -> UInt64 {
        guard case .bandwidth(let bandwidth) = value(key) else { wrongForm(key) }
        return bandwidth
    }

    package func partsPerMillion(_ key: String) -> Int {
        guard case .partsPerMillion(let parts) = value(key) else { wrongForm(key) }
        return parts
    }

    private func value(_ key: String) -> FaultValue {
        guard let value = fault.values[key] else { preconditionFailure("a fault of kind \(fault.kind) has no value for \(key)") }
        return value
    }

    private func wrongForm(_ key: String) -> Never {
        preconditionFailure("the value of \(key) of a fault of kind \(fault.kind) does not have the form that its kind declares")
    }
}
