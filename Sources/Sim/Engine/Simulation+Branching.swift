import PatinaProtocol
import PatinaSimScenario
import PatinaStore

/// Another future for a run that is under way.
extension Simulation {
    /// From now on everything is drawn from new streams, which are a function of the run's seed and of `number`. To be called between two
    /// entries of the heap, as often as one likes.
    ///
    /// What is on its way arrives when it would have, and a fault that has begun ends when it would have.
    package func branch(_ number: UInt64) {
        let root = Random(seed: seed).fork("branch", number).fork("at", events)
        injector.random = root.fork("mutant")
        wires.random = root.fork("wire")
        transport.reseed(root)
        for host in hosts {
            let own = root.fork("host", UInt64(host.index))
            host.reseed(own)
            host.process?.node.reseed(own.fork("running node"))
            host.process?.store?.chaos = Chaos(scenario.chaos.configuration, random: own.fork("store"))
        }
        workloads.reseed(root.fork("workload"), at: clock.now)
        reschedule(root.fork("faults"))
    }

    /// Draws the faults that have not begun anew, and puts them and the next transactions in the place of those that the heap has.
    private func reschedule(_ random: Random) {
        var entries: [(time: Int64, payload: Happening)] = []
        while let entry = timeline.heap.pop() { entries.append(entry) }
        var begun = faults.occurrences.count
        for case (_, .faultStarts(let occurrence)) in entries { begun = min(begun, occurrence) }
        faults.redraw(after: begun, at: clock.now, random: random)
        referee.faults = faults

        // Of what happens at one instant, these come first and in this order, as in `scheduleEverything`.
        var first: [(time: Int64, payload: Happening)] = []
        var rest: [(time: Int64, payload: Happening)] = []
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
