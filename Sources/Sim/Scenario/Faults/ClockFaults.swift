import PatinaProtocol

/// Offsets the wall clocks of some nodes, either while the fault lasts or permanently.
package struct ClockAction: FaultAction {
    package let steps: [(node: Int, by: Duration)]
    package let isReverted: Bool
}

/// Makes the wall clocks of some nodes run fast or slow.
package struct DriftAction: FaultAction {
    package let nodes: [Int]
    package let partsPerMillion: Int
}

extension FaultKind {
    /// Wall clock faults. The monotonic clock, which measures deadlines, is never affected.
    package static let clocks: [FaultKind] = [
        FaultKind("clock-skew", "wall clocks are offset while the fault lasts", keys: clockKeys, engines: [.sim, .live]) { planning in
            planning.whole(ClockAction(steps: planning.steps(), isReverted: true))
        },
        FaultKind("clock-step", "wall clocks jump and keep the offset", keys: clockKeys, lasts: false, engines: [.sim, .live]) { planning in
            planning.whole(ClockAction(steps: planning.steps(), isReverted: false))
        },
        FaultKind(
            "clock-drift", "wall clocks run fast or slow while the fault lasts, and are corrected when it ends",
            keys: [
                .select, FaultKey("rate", .partsPerMillion, nil, "in microseconds per second, such as `\"200ppm\"`"),
                FaultKey("direction", .word(["ahead", "behind"]), .word("ahead"), "`ahead`: too fast"),
            ], engines: [.sim, .live]
        ) { planning in
            let rate = planning.partsPerMillion("rate") * (planning.word("direction") == "ahead" ? 1 : -1)
            return planning.whole(DriftAction(nodes: planning.nodes(), partsPerMillion: rate))
        },
    ]

    private static let clockKeys = [
        FaultKey.select, FaultKey("by", .durations, nil, "the offset, chosen at random for each node"),
        FaultKey("direction", .word(["ahead", "behind", "either"]), .word("either"), "`either`: chosen at random for each node"),
    ]
}

extension FaultPlanning {
    fileprivate mutating func steps() -> [(node: Int, by: Duration)] {
        let direction = word("direction")
        var steps: [(node: Int, by: Duration)] = []
        for node in nodes() {
            let by = drawn("by")
            let isAhead = direction == "either" ? random.below(2) == 0 : direction == "ahead"
            steps.append((node, isAhead ? by : .zero - by))
        }
        return steps
    }
}
