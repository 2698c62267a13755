import PatinaHost
import PatinaProtocol

/// Runs one command of a client or an operator on each of some hosts. The command depends on the host's state at the time, so only its seed
/// is planned.
package struct CommandAction: FaultAction {
    package enum Command: Sendable {
        case keyWrite
        case keyPut(String, value: String)
        case serialInsert(IdentityWidth)
        case tokenChange
        case tableDrop
    }

    /// Few keys and tokens, so that commands collide.
    package static let (keyCount, tokenCount) = (12, 2)

    package let command: Command
    package let nodes: [Int]
    package let seed: UInt64
}

/// Keeps the processes of some hosts from opening their listeners.
package struct ListenerFailureAction: FaultAction {
    package let nodes: [Int]
}

extension FaultKind {
    package static let randomDrop = "random-drop"

    /// The fault kinds that need the controllers of an agent.
    package static let agents: [FaultKind] =
        [
            command("random-kv", "each of the nodes puts or deletes one of a few keys of the key-value store") { _ in .keyWrite },
            command(
                "random-serial", "each of the nodes inserts a row with a serial key",
                keys: [FaultKey("bits", .word(["16", "32", "64"]), .word("64"), "the size of the key")]
            ) { .serialInsert(Int($0.word("bits")).flatMap(IdentityWidth.init) ?? .big) },
            command("random-token", "each of the nodes creates, rotates or revokes one of a few cluster tokens") { _ in .tokenChange },
            command(randomDrop, "each of the nodes creates, fills or drops a table, or reverts a drop, in a shared schema") { _ in
                .tableDrop
            },
            put,
            absence,
            startLoop,
        ] + services + containers + trust

    private static func command(
        _ name: String, _ summary: String, keys: [FaultKey] = [], _ command: @escaping @Sendable (FaultPlanning) -> CommandAction.Command
    ) -> FaultKind {
        FaultKind(name, summary, keys: [.select] + keys, lasts: false, engines: [.sim, .live]) { planning in
            planning.whole(CommandAction(command: command(planning), nodes: planning.nodes(), seed: planning.random.next()))
        }
    }

    private static let put = FaultKind(
        "put", "each of the nodes puts keys of the key-value store, each in a transaction of its own",
        keys: [.select, FaultKey("pairs", .statements, .statements(["key=value"]), "the keys and their values")], lasts: false,
        engines: [.sim, .live]
    ) { planning in
        let nodes = planning.nodes()
        return planning.names("pairs").flatMap { pair in
            let parts = pair.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false).map(String.init)
            return planning.whole(CommandAction(command: .keyPut(parts[0], value: parts.dropFirst().joined()), nodes: nodes, seed: 0))
        }
    }

    private static let startLoop = FaultKind(
        "start-loop", "the agent stops, and each new one joins, fails to open its listeners, leaves, and is restarted two seconds later",
        keys: [.select], notLive: "a live run does not occupy an agent's ports"
    ) { planning in
        let nodes = planning.nodes()
        var actions = planning.whole(ListenerFailureAction(nodes: nodes))
        var leave = planning.start
        while leave < planning.last, actions.count < FaultPlan.occurrencesMaximum {
            let exit = leave + .milliseconds(700)
            actions.append(TimedAction(start: leave, end: leave, action: LeaveAction(nodes: nodes)))
            actions.append(TimedAction(start: exit, end: exit + .seconds(2), action: CrashAction(nodes: nodes)))
            leave = exit + .milliseconds(2_300)
        }
        // The last process of the loop may have passed the point at which it opens its listeners.
        guard let end = planning.end, end > leave - .milliseconds(300) else { return actions }
        return actions + [TimedAction(start: end, end: end, action: CrashAction(nodes: nodes))]
    }

    private static let absence = FaultKind(
        "absence", "the nodes are away for longer than a retention, but at most until `heal`",
        keys: [
            .select,
            FaultKey(
                "beyond", .word(Retention.allCases.map(\.rawValue)), nil,
                "the retention of `tombstones`, of dropped `tables`, of deleted `keys` or of dead `members`"),
            FaultKey("by", .duration, .duration(.seconds(5)), "how much longer"),
            FaultKey("as", .word(["partition", "crash", "pause"]), .word("partition"), "the fault that keeps them away"),
        ], lasts: false, engines: [.sim, .live]
    ) { planning in
        let (nodes, scenario) = (planning.nodes(), planning.scenario)
        let retention = Retention(rawValue: planning.word("beyond"))?.length(in: scenario.node) ?? .zero
        let end = max(
            planning.start, min(planning.start + retention + planning.duration("by"), .zero + (scenario.duration - scenario.drain)))
        let sides = (0..<planning.nodeCount).map { nodes.contains($0) ? UInt8(0) : 1 }
        let action: any FaultAction =
            switch planning.word("as") {
            case "crash": CrashAction(nodes: nodes)
            case "pause": PauseAction(nodes: nodes)
            default: PartitionAction(partition: Partition(shape: .sides(sides, .both)))
            }
        return [TimedAction(start: planning.start, end: end, action: action)]
    }
}

/// How long a host keeps something that an absent host may still need.
package enum Retention: String, CaseIterable, Sendable {
    case tombstones, tables, keys, members

    func length(in settings: NodeSettings) -> Duration {
        switch self {
        case .tombstones: settings.machine.tombstones
        case .tables: settings.dropRetention
        case .keys: settings.keyRetention
        case .members: settings.membership.forgetDownAfter
        }
    }
}

extension Scenario {
    package func hasAbsence(beyond retention: Retention) -> Bool { faults.contains { $0.isAbsence(beyond: retention) } }
}

extension FaultPlan {
    /// The nodes that are away for longer than a retention, and when they return.
    package func absences(beyond retention: Retention) -> [(nodes: [Int], end: Instant)] {
        occurrences.filter { scenario.faults[$0.fault].isAbsence(beyond: retention) }.map { ($0.whole.nodes ?? [], $0.end ?? $0.start) }
    }
}

extension Fault {
    fileprivate func isAbsence(beyond retention: Retention) -> Bool { kind == "absence" && values["beyond"] == .word(retention.rawValue) }
}
