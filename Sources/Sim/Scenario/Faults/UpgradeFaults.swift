import PatinaProtocol

/// Sets the wire version that some nodes use after their next restart.
package struct UpgradeAction: FaultAction {
    package let nodes: [Int]
    package let wire: WireVersion
}

extension FaultKind {
    /// The fault kinds that upgrade nodes.
    static let upgrades: [FaultKind] = [
        FaultKind(
            "rolling-upgrade",
            "the nodes restart gracefully one after another with a different wire version, and keep it; nodes whose turn would "
                + "come after `heal` are not upgraded",
            keys: [
                FaultKey("select", .selector, nil, "the nodes, which are upgraded in random order"),
                FaultKey(
                    "wire", .word(WireVersion.allCases.map(\.rawValue)), .word(WireVersion.laterMinor.rawValue),
                    "`1.1`: a newer release with unknown fields and kinds; `2.0`: a release that 1.x cannot read; `1.0`: this "
                        + "build; `earlier`: a release without member attributes. Live runs support only `1.0`, because an "
                        + "executable has one wire version"),
                FaultKey("step", .durations, .durations(.seconds(2)...(.seconds(3))), "the time between batches"),
                FaultKey("batch", .count(1...1_000), .count(1), "the number of nodes per batch"),
                FaultKey("down", .durations, .durations(.milliseconds(500)...(.seconds(1))), "how long each process stays down"),
            ], lasts: false,
            engines: [.sim, .live]
        ) { planning in
            var nodes = planning.nodes()
            planning.random.shuffle(&nodes)
            guard let wire = WireVersion(rawValue: planning.word("wire")) else {
                preconditionFailure("the scenario reader has validated the wire version")
            }
            let heal = Instant.zero + (planning.scenario.duration - planning.scenario.drain)
            var firings: [TimedAction] = []
            var now = planning.start
            while !nodes.isEmpty, now < heal {
                let batch = nodes.prefix(planning.count("batch")).sorted()
                nodes.removeFirst(batch.count)
                let stop = now + .seconds(1)
                firings.append(TimedAction(start: now, end: now, action: LeaveAction(nodes: batch)))
                firings.append(TimedAction(start: stop, end: stop, action: UpgradeAction(nodes: batch, wire: wire)))
                firings.append(TimedAction(start: stop, end: stop + planning.drawn("down"), action: CrashAction(nodes: batch)))
                now = now + max(.milliseconds(1), planning.drawn("step"))
            }
            return firings
        }
    ]
}
