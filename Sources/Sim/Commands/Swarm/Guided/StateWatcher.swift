import PatinaProtocol
import PatinaSimEngine
import PatinaSimMeasures
import PatinaSimScenario

/// The kinds of states that a run can reach. The name of a state begins with its kind.
enum StateKind: String, CaseIterable {
    case chaos, ledger, merge, condition, fault, overlap, count

    init?(state: String) { self.init(rawValue: String(state.prefix { $0 != " " })) }
}

/// The states that one run has reached, each with how often or how far.
struct ReachedStates {
    private var amounts = SortedDictionary<String, UInt64>()

    /// States of one run; further ones are left out.
    static let maximum = 4_096

    /// By name.
    var all: [WorkerResult.Occurrence] { zip(amounts.keys, amounts.values).map { WorkerResult.Occurrence(check: $0, count: $1) } }

    /// It has happened once more.
    mutating func count(_ kind: StateKind, _ name: String) { change(kind, name) { $0 + 1 } }

    /// It has got this far; the most stays.
    mutating func reach(_ kind: StateKind, _ name: String, _ amount: some BinaryInteger) {
        if amount > 0 { change(kind, name) { max($0, UInt64(amount)) } }
    }

    private mutating func change(_ kind: StateKind, _ name: String, _ change: (UInt64) -> UInt64) {
        let state = "\(kind.rawValue) \(name)"
        let known = amounts[state]
        if known != nil || amounts.count < Self.maximum { amounts[state] = change(known ?? 0) }
    }
}

/// Finds out which states a run reaches. It steps through the run from outside and only looks, so the run is the same as without it, and
/// one that nobody watches pays nothing.
struct StateWatcher {
    private var states = ReachedStates()
    private var merges = MergeWatcher()
    /// Strikes of faults that have begun and not ended.
    private var active: [Int] = []
    private var nextLook = Instant.zero

    /// Nodes that are looked at: the first so many.
    static let nodesMaximum = 16
    /// Strikes that a new one is said to overlap with: the latest so many.
    private static let overlapsMaximum = 32
    private static let lookInterval = Duration.milliseconds(250)

    /// Runs to the end.
    static func run(_ simulation: Simulation) -> (report: SimulationReport, states: [WorkerResult.Occurrence]) {
        var watcher = StateWatcher()
        simulation.advance(until: { _ in false }, watch: { watcher.see($1, at: $0, in: simulation) })
        let report = simulation.run()
        for strikes in report.chaos { watcher.states.reach(.chaos, strikes.point, strikes.count) }
        // Whole numbers only, because they decide what is drawn next.
        for metric in report.metrics where !["_ms", ".rmr", "_mean"].contains(where: { metric.name.hasSuffix($0) }) {
            watcher.states.reach(.count, metric.name, UInt64(exactly: metric.value) ?? 0)
        }
        return (report, watcher.states.all)
    }

    private mutating func see(_ happening: Happening, at now: Instant, in simulation: Simulation) {
        if now >= nextLook {
            nextLook = now + Self.lookInterval
            for host in simulation.hosts.prefix(Self.nodesMaximum) { look(at: host) }
        }
        if case .storeFinishes(let index, let life, .apply(let chunks, let empties), _) = happening {
            let host = simulation.hosts[index]
            guard index < Self.nodesMaximum, host.life == life else { return }
            states.reach(.merge, "chunks at once", chunks.count)
            if !empties.isEmpty { states.count(.merge, "of versions that nothing is left of") }
            for chunk in chunks { merges.see(chunk, at: host, in: simulation, states: &states) }
        } else if case .faultStarts(let occurrence) = happening {
            strike(occurrence, in: simulation)
        } else if case .faultEnds(let occurrence) = happening {
            active.removeAll { $0 == occurrence }
        }
    }

    private mutating func look(at host: Host) {
        guard let ledger = host.believedLedger, let status = host.status else { return }
        let entries = ledger.actors.compactMap { ledger[$0] }
        states.reach(.ledger, "writers", entries.count)
        states.reach(.ledger, "writers with gaps", entries.count { !$0.beyond.isEmpty })
        for entry in entries {
            states.reach(.ledger, "gaps of a writer", entry.beyond.ranges.count)
            states.reach(.ledger, "versions behind a gap", entry.beyond.count)
            states.reach(.ledger, "partial versions", entry.partials.count)
            if !entry.partials.isEmpty, !entry.beyond.isEmpty { states.count(.ledger, "gaps and partial versions") }
        }
        states.reach(.condition, "chunks before the store", status.pendingChunks)
        states.reach(.condition, "chunks missing", status.missingChunks)
        states.reach(.condition, "sessions", status.ownSessions + status.servedSessions)
        states.reach(.condition, "peers that differ", status.differingPeers)
        states.reach(.condition, "starts", host.life)
        for member in host.members {
            states.reach(.condition, "incarnation", member.incarnation)
            if member.state != .alive { states.count(.condition, "a member is \(member.state)") }
        }
    }

    /// What a fault meets: other faults, and what its nodes are in the middle of.
    private mutating func strike(_ index: Int, in simulation: Simulation) {
        let strike = simulation.faults.occurrences[index]
        let kind = simulation.scenario.faults[strike.fault].kind
        let nodes = (strike.whole.nodes ?? []).filter { $0 < Self.nodesMaximum }
        states.count(.fault, kind)
        for node in nodes {
            guard let status = simulation.hosts[node].status else { continue }
            if status.storeOperations > 0 { states.count(.fault, "\(kind) at a busy store") }
            if status.ownSessions + status.servedSessions > 0 { states.count(.fault, "\(kind) in a session") }
            if status.differingPeers > 0 { states.count(.fault, "\(kind) at a node that differs") }
        }
        for other in active.suffix(Self.overlapsMaximum).map({ simulation.faults.occurrences[$0] }) {
            let pair = [kind, simulation.scenario.faults[other.fault].kind].sorted().joined(separator: " and ")
            let isShared = nodes.contains { other.whole.nodes?.contains($0) == true }
            states.reach(.overlap, isShared ? "\(pair) at one node" : pair, 1)
        }
        active.append(index)
    }
}
