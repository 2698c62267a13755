import PatinaJSON
import PatinaProtocol
import PatinaSimEngine
import PatinaSimMeasures
import PatinaSimScenario
import PatinaStore

/// The run that is explained, which can be begun again and again.
struct FailingRun {
    let scenario: Scenario
    let seed: UInt64
    /// Goes to the simulation and nowhere else: an explanation knows nothing of it.
    private let mutant: Mutant?

    init(scenario: Scenario, seed: UInt64, mutant: Mutant?) { (self.scenario, self.seed, self.mutant) = (scenario, seed, mutant) }

    /// - Parameter invariants: are watched besides, which changes nothing of what happens.
    func begin(watching invariants: [Check.Invariant] = []) -> Simulation {
        var watched = scenario
        watched.checks += invariants.map(Check.always).filter { !scenario.checks.contains($0) }
        return Simulation(scenario: watched, seed: seed, mutant: mutant)
    }
}

extension Simulation {
    /// Bytes of traffic and written rows that take as long to simulate as an event, and events that take as long as starting a node.
    private static let bytesOfEvent: UInt64 = 200
    private static let rowsOfEvent = 2
    private static let eventsOfStart = 200

    /// Takes the next entry out of the heap and lets its time come; nil at the end of the run.
    func nextEvent() -> SimulatorEvent? {
        guard let time = timeline.heap.firstTime, time <= scenario.duration.nanoseconds, let entry = timeline.heap.pop() else { return nil }
        clock.now = Instant(nanoseconds: time)
        return entry.payload
    }

    func advance(steps: Int) {
        for _ in 0..<steps {
            guard let pending = nextEvent() else { return }
            process(pending)
        }
    }

    /// What a run has cost after so many entries of the heap, in the unit of `WhyCommand.budget`.
    func work(steps: Int) -> Int { steps + Int(referee.metrics.deliveredBytes / Self.bytesOfEvent) + Self.eventsOfStart * hosts.count }

    /// What the stores of the running processes have written, in the same unit. It is spent, but no run is refused for it.
    var workOfStores: Int { hosts.reduce(0) { $0 + Int($1.process?.store?.writtenRows ?? 0) } / Self.rowsOfEvent }

    /// The checks that fail, once the heap has nothing more for this run.
    func failuresAtEnd() -> [SimulationReport.CheckResult] {
        advance(to: .zero + scenario.duration)
        return finish().checks.filter { !$0.valid }
    }
}

/// One way in which the run might have gone on.
struct Future: Hashable {
    enum Kind: String {
        /// As it did.
        case same
        /// As the scenario says, with new randomness.
        case open
        /// With new randomness, without another commit, and without a fault that has not begun.
        case calm
        /// The transactions of the next step write nothing; it goes on as it did until `until`, and calmly from there.
        case omitting
        /// The same with other delays in the network in place of the omission, which changes them too.
        case shaken
    }

    struct Outcome: Hashable {
        /// What the check objects to; nil when it holds.
        var objection: String?
        var work = 0
        /// An invariant of the code broke, and ended the process.
        var hasDied = false
        /// It had cost more than it may, and was ended without a verdict.
        var isGivenUp = false
    }

    var kind: Kind
    /// So many entries of the heap happen as they did.
    var steps = 0
    var number: UInt64 = 0
    var until = Instant.zero
    /// The name of the check that is asked about.
    var check = ""
    /// It is given up after so much work.
    var workMaximum: Int

    /// Entries between two looks at whether it is decided.
    private static let stride = 128

    func outcome(of run: FailingRun) -> Outcome {
        let simulation = run.begin()
        simulation.advance(steps: steps)
        return outcome(from: simulation)
    }

    /// - Parameter simulation: the run after `steps`, which is used up.
    func outcome(from simulation: Simulation) -> Outcome {
        var done = steps
        let stored = simulation.workOfStores
        func spent() -> Int { simulation.work(steps: done) + max(0, simulation.workOfStores - stored) }
        if kind == .shaken { simulation.transport.network.reseed(Random(seed: number)) }
        if kind == .omitting || kind == .shaken { done += goOn(with: simulation) }
        if kind != .same {
            simulation.branch(number)
            // Not before: on a simulated disk, even a look draws.
            simulation.referee.checks.watchOnly(check)
        }
        if kind == .calm { for host in simulation.hosts { host.uncommitted = [] } }
        var calm = kind == .same || kind == .open ? nil : Calm(simulation)
        while let pending = simulation.nextEvent() {
            if calm?.admits(pending, in: simulation) != false { simulation.process(pending) }
            done += 1
            guard done % Self.stride == 0 else { continue }
            let work = spent()
            // A run is refused by this measure, so its rehearsal must go as far.
            if (kind == .same ? simulation.work(steps: done) : work) > workMaximum { return Outcome(work: work, isGivenUp: true) }
            if let verdict = simulation.settledChecks.first(where: { $0.name == check && !$0.valid }) ?? held(in: simulation) {
                return Outcome(objection: verdict.valid ? nil : verdict.detail, work: work)
            }
        }
        return Outcome(objection: simulation.failuresAtEnd().first { $0.name == check }?.detail, work: spent())
    }

    /// The verdict that the check holds for good; not where another one has the same name.
    private func held(in simulation: Simulation) -> SimulationReport.CheckResult? {
        guard simulation.scenario.checks.count(where: { $0.name == check }) == 1 else { return nil }
        return simulation.settledChecks.first { $0.name == check }
    }

    /// - Returns: how many entries happened.
    private func goOn(with simulation: Simulation) -> Int {
        var done = 0
        while let time = simulation.timeline.heap.firstTime, time <= until.nanoseconds, let pending = simulation.nextEvent() {
            if kind == .omitting, done == 0, let node = simulation.node(at: pending) {
                let host = simulation.hosts[node]
                for place in host.uncommitted.indices { host.uncommitted[place].statements = [Statement("SELECT 1")] }
            }
            simulation.process(pending)
            done += 1
        }
        return done
    }
}

/// Keeps new transactions and new faults out of a run.
private struct Calm {
    /// A schema that some nodes have got comes to the others, too: half a rollout would fail by itself.
    private let finishesRollout: Bool
    private var skipped: Set<Int> = []

    init(_ simulation: Simulation) {
        finishesRollout = simulation.faults.occurrences.contains { $0.action is SchemaAction && $0.start < simulation.now }
    }

    mutating func admits(_ pending: SimulatorEvent, in simulation: Simulation) -> Bool {
        switch pending {
        case .transactionArrives, .clientReads, .clientWrites: return false
        case .faultStarts(let occurrence):
            if finishesRollout, simulation.faults.occurrences[occurrence].action is SchemaAction { return true }
            skipped.insert(occurrence)
            return false
        case .faultEnds(let occurrence): return !skipped.contains(occurrence)
        default: return true
        }
    }
}

/// The lines that pass between `FuturePool` and its workers.
extension Future {
    var line: String {
        "[\"\(kind.rawValue)\",\(steps),\(number),\(until.nanoseconds),\(IndentedJSONWriter.quote(check)),\(workMaximum)]"
    }

    init(line: String) throws(JSONFailure) {
        let parts = try JSONDocument.parse(line).elements()
        guard parts.count == 6, let kind = Kind(rawValue: try parts[0].string()) else { throw JSONFailure("this is no future") }
        self.init(
            kind: kind, steps: Int(clamping: try parts[1].whole()), number: try parts[2].whole(),
            until: Instant(nanoseconds: Int64(clamping: try parts[3].whole())), check: try parts[4].string(),
            workMaximum: Int(clamping: try parts[5].whole()))
    }
}

extension Future.Outcome {
    var line: String {
        let said = objection.map { ",\"objection\":\(IndentedJSONWriter.quote($0))" } ?? ""
        return "{\"work\":\(work)\(said)\(isGivenUp ? ",\"given_up\":true" : "")}"
    }

    init(line: String) throws(JSONFailure) {
        let document = try JSONDocument.parse(line)
        self.init(objection: try document["objection"]?.string(), work: Int(clamping: try document.required("work").whole()))
        isGivenUp = document["given_up"] != nil
    }
}
