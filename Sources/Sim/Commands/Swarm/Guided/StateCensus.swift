/// How many runs of a swarm have reached each state. Each doubling of how often or how far is a state of its own, and includes those
/// below it: a run in which little happens has nothing new.
struct StateCensus {
    private struct Entry {
        let kind: Int
        var runs: UInt64 = 0
    }

    private var entries: [Entry] = []
    /// By name, the places in `entries` of its doublings. Looked up by key only.
    private var places: [String: [Int]] = [:]
    private var statesOfKind = [UInt64](repeating: 0, count: StateKind.allCases.count)

    /// States that are told apart; further ones are not counted.
    static let maximum = 65_536

    var count: Int { entries.count }

    /// Counts a run.
    ///
    /// - Returns: the numbers of its states, and whether no run had reached one of them.
    mutating func add(_ reached: [WorkerResult.Occurrence]) -> (states: [Int], isNew: Bool) {
        let before = entries.count
        var states: [Int] = []
        for state in reached {
            guard let kind = StateKind(state: state.check).flatMap({ StateKind.allCases.firstIndex(of: $0) }) else { continue }
            let doublings = UInt64.bitWidth - state.count.leadingZeroBitCount
            var ladder = places[state.check] ?? []
            while ladder.count < doublings, entries.count < Self.maximum {
                ladder.append(entries.count)
                entries.append(Entry(kind: kind))
                statesOfKind[kind] += 1
                places[state.check] = ladder
            }
            states += ladder.prefix(doublings)
        }
        for state in states { entries[state].runs += 1 }
        return (states, entries.count > before)
    }

    /// What a run is worth: the runs that reached a state share it. Each kind of states weighs the same, or the pairs of faults, which
    /// are many, would decide alone.
    func rarity(of states: [Int]) -> UInt64 {
        states.reduce(0) { $0 + (1 << 48) / entries[$1].runs / statesOfKind[entries[$1].kind] }
    }
}
