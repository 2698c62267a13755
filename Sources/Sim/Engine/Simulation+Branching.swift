import PatinaProtocol
import PatinaSimScenario
import PatinaStore

/// Forks a run in progress, so that it continues differently.
extension Simulation {
    /// Switches to new random streams derived from the run's seed and `number`. It may be called any number of times between two events.
    ///
    /// Messages in flight keep their arrival times, and active faults keep their end times.
    package func branch(_ number: UInt64) {
        let root = Random(seed: seed).fork("branch", number).fork("at", events)
        injector.random = root.fork("mutant")
        wires.random = root.fork("wire")
        transport.reseed(root)
        for host in hosts {
            let own = root.fork("host", UInt64(host.index))
            host.reseed(own)
            host.process?.core.node.reseed(own.fork("running node"))
            host.process?.store?.chaos = Chaos(scenario.chaos.configuration, random: own.fork("store"))
        }
        workloads.reseed(root.fork("workload"), at: clock.now)
        reschedule(root.fork("faults"))
    }

    /// Redraws the faults that have not begun, and reschedules them and the next transactions.
    private func reschedule(_ random: Random) {
        var entries: [(time: Int64, payload: SimulatorEvent)] = []
        while let entry = timeline.heap.pop() { entries.append(entry) }
        var begun = faults.occurrences.count
        for case (_, .faultStarts(let occurrence)) in entries { begun = min(begun, occurrence) }
        faults.redraw(after: begun, at: clock.now, random: random)
        referee.faults = faults

        // Among simultaneous events these come first and in this order, as in `scheduleEverything`.
        var first: [(time: Int64, payload: SimulatorEvent)] = []
        var rest: [(time: Int64, payload: SimulatorEvent)] = []
        for entry in entries {
            switch entry.payload {
            case .hostStarts: first.append(entry)
            case .faultEnds(let occurrence): if occurrence < begun { first.append(entry) }
            case .faultStarts, .transactionArrives: break
            default: rest.append(entry)
            }
        }
        for (index, occurrence) in faults.occurrences.enumerated().dropFirst(begun) {
            first.append((occurrence.start.nanoseconds, .faultStarts(occurrence: index)))
            if let end = occurrence.end { first.append((end.nanoseconds, .faultEnds(occurrence: index))) }
        }
        for (index, source) in workloads.sources.enumerated() {
            if let next = source.next { first.append((next.nanoseconds, .transactionArrives(source: index))) }
        }
        timeline.heap = EventHeap()
        for (_, entry) in (first + rest).enumerated().sorted(by: { ($0.element.time, $0.offset) < ($1.element.time, $1.offset) }) {
            timeline.heap.push(entry.payload, at: entry.time)
        }
    }
}
