import PatinaProtocol
import PatinaSimEngine
import PatinaSimMeasures
import PatinaSimScenario

/// For `patina sim why`, finds the step that introduced a problem which still exists when the check fails. Checks run periodically or at
/// the end, whereas this search inspects the nodes after every step.
struct FirstSymptom {
    let step: Int
    let words: String

    /// The maximum number of inspections that read all rows of a node or run an SQL check.
    private static let inspectionsMaximum = 300

    /// Finds the step at which the row that violates an SQL check appeared.
    ///
    /// - Parameter start: the point of no return.
    static func find(of rule: SQLCheck, witness: Witness?, from start: Int, in run: FailingRun, _ journal: RunJournal) -> FirstSymptom? {
        let simulation = run.begin()
        simulation.advance(steps: start - 1)
        var inspections = 0
        for step in start...journal.last {
            guard inspections < inspectionsMaximum, let pending = simulation.nextEvent(), simulation.now == journal.steps[step].at else {
                break
            }
            let host = journal.steps[step].node.map { simulation.hosts[$0] }
            let before = host?.ledger?.fingerprint
            simulation.process(pending)
            guard host?.ledger?.fingerprint != before else { continue }
            inspections += 1
            guard let facts = simulation.violation(of: rule), witness?.isAmong(facts.rows) != false else { continue }
            return FirstSymptom(step: step, words: facts.observation)
        }
        return nil
    }

    /// Finds the step at which a node became inconsistent with its store, or its rows with its versions. It returns the first such step
    /// from `start` on, or else the last one before it.
    static func find(from start: Int, in run: FailingRun, _ journal: RunJournal) -> FirstSymptom? {
        let simulation = run.begin(watching: [.matchesOracle, .incarnationAscends, .noDuplicateApply])
        var ofNodes = [FirstSymptom?](repeating: nil, count: simulation.hosts.count)
        var ofRows = ofNodes
        var failedCheck: FirstSymptom?
        var inspections = 0
        func note(_ words: String?, at host: SimulatedHost, step: Int, in flaws: inout [FirstSymptom?]) {
            guard host.isUp else { return }
            flaws[host.index] = words.map { flaws[host.index] ?? FirstSymptom(step: step, words: "at node:\(host.index), \($0)") }
        }
        for step in 1..<(journal.last + 1) {
            // If the rows are already wrong, the step that caused it is unknown.
            if step == start { for host in simulation.hosts { note(simulation.problemInRows(at: host), at: host, step: 0, in: &ofRows) } }
            // An inspection reads the disk, which changes the run if the disk fails randomly.
            guard let pending = simulation.nextEvent(), simulation.now == journal.steps[step].at else { break }
            var (hosts, mayWrite) = (journal.steps[step].node.map { [simulation.hosts[$0]] } ?? [], false)
            switch pending {
            case .faultStarts, .faultEnds: (hosts, mayWrite) = (simulation.hosts, true)
            case .storeFinishes, .transactionFinishes, .schemaWork, .storeMaintains, .resolvesClone, .hostResumes, .controllerWork:
                mayWrite = true
            default: break
            }
            simulation.process(pending)
            for host in hosts {
                note(simulation.problemInNode(at: host), at: host, step: step, in: &ofNodes)
                guard mayWrite, step >= start, inspections < inspectionsMaximum else { continue }
                inspections += 1
                note(simulation.problemInRows(at: host), at: host, step: step, in: &ofRows)
            }
            let isViolated = simulation.referee.checks.firstViolation == simulation.now || !simulation.exceededCounts.isEmpty
            if failedCheck == nil, !hosts.isEmpty, isViolated {
                failedCheck = simulation.settledChecks.first { !$0.valid }.map {
                    FirstSymptom(step: step, words: "\($0.name): \($0.detail)")
                }
            }
        }
        for host in simulation.hosts where ofRows[host.index] != nil && simulation.problemInRows(at: host) == nil {
            ofRows[host.index] = nil
        }
        let flaws = (ofNodes + ofRows + [failedCheck]).compactMap(\.self).filter { $0.step > 0 }
        return flaws.filter { $0.step >= start }.min { $0.step < $1.step } ?? flaws.max { $0.step < $1.step }
    }
}
