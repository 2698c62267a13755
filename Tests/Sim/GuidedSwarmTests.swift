// Goal: a guided swarm draws only what [swarm] allows, moves towards rare states, changes no run by watching it, and leaves each failure
// as a file that fails again.
// Method: the guide alone with states that the test makes up; short runs of the sample scenario.
import PatinaProtocol
import Testing

@testable import PatinaSim

private let swarm = """

    [swarm]
    vary = ["link.*.loss 0..10%", "workload.*.every x0.5..x2", "fault.*"]
    faults = { kinds = "10%", strike = "10%" }
    chaos = { sites = "10%", fire = "10%" }
    """

private func state(_ name: String, _ count: UInt64) -> WorkerResult.Occurrence { WorkerResult.Occurrence(check: name, count: count) }

@Suite struct SwarmGuideTests {
    @Test("guided swarm: a loan changes one choice and no other, and all loans of a seed give its draw")
    func loans() throws {
        let scenario = try Sample.scenario(adding: swarm)
        let choices = SwarmSpace(scenario).choices()
        #expect(choices.count == 3 + DrawnFaultKind.all.count + ChaosPoint.allCases.count)
        #expect(scenario.drawn(seed: 1, loans: choices.map { SwarmLoan(choice: $0.key, seed: 2) }) == scenario.drawn(seed: 2))
        var mixed = scenario.drawn(seed: 1, loans: [SwarmLoan(choice: SwarmChoice.value(path: ".link.0.loss").key, seed: 2)])
        #expect(mixed.links == scenario.drawn(seed: 2).links && mixed.links != scenario.drawn(seed: 1).links)
        mixed.links = scenario.drawn(seed: 1).links
        #expect(mixed == scenario.drawn(seed: 1))
    }

    @Test("guided swarm: how much a seed is said to draw is what it draws")
    func amounts() throws {
        let scenario = try Sample.scenario(adding: swarm)
        let space = SwarmSpace(scenario)
        for seed in UInt64(1)...20 {
            let drawn = scenario.drawn(seed: seed)
            #expect(abs(space.amount(of: .value(path: ".link.0.loss"), seed: seed) - Int(drawn.links[0].model.loss / 100)) <= 1)
            #expect(ChaosPoint.allCases.filter { space.amount(of: .chaos(point: $0.name), seed: seed) > 0 } == drawn.chaos.points)
            let strikes = DrawnFaultKind.names.map { space.amount(of: .fault(kind: $0), seed: seed) }
            #expect(strikes == DrawnFaultKind.names.map { kind in drawn.faults.count { $0.kind == kind } })
        }
    }

    @Test("guided swarm: more of the same is new at each doubling, less never, and what few runs reach is worth more")
    func census() {
        var census = StateCensus()
        let news = [3, 2, 1, 4, 7, 0].map { census.add([state("ledger gaps", $0)]).isNew }
        #expect(news == [true, false, false, true, false, false] && census.count == 3)
        let common = census.add([state("ledger gaps", 1)]).states
        let rare = census.add([state("ledger writers", 1)]).states
        #expect(census.rarity(of: rare) > 5 * census.rarity(of: common))
        let unknown = census.add([state("weather fine", 1)])
        #expect(!unknown.isNew)
        _ = census.add((0..<1_100).map { state("count \($0)", .max) })
        #expect(census.count == StateCensus.maximum)
    }

    /// The draws of a guide whose runs reach a state only where the path is narrow, and then each another one.
    private func draws(isBlind: Bool) throws -> [Scenario] {
        let scenario = try Sample.scenario(adding: swarm)
        var guide = SwarmGuide(scenario: scenario, from: 1, isBlind: isBlind)
        return (UInt64(1)...64).map { seed in
            let lenders = guide.propose(seed: seed)
            let drawn = scenario.drawn(seed: seed, loans: guide.loans(lenders, seed: seed))
            _ = guide.learn(lenders, states: drawn.faults.contains { $0.kind == "mtu" } ? [state("count \(seed)", 1)] : [])
            guide.weigh()
            #expect(guide.corpusCount <= SwarmGuide.corpusMaximum)
            #expect((drawn == scenario.drawn(seed: seed)) == (seed % SwarmGuide.plainInterval == 0))
            return drawn
        }
    }

    @Test("guided swarm: draws move to where new states are, stay within their ranges, and soon have tried everything")
    func moves() throws {
        let (guided, blind) = (try draws(isBlind: false), try draws(isBlind: true))
        let narrow = [guided, blind].map { $0.count { $0.faults.contains { $0.kind == "mtu" } } }
        #expect(narrow[0] * 4 > narrow[1] * 5, "\(narrow)")
        #expect(guided.allSatisfy { $0.links[0].model.loss <= 100_000 })
        #expect(Set(guided.prefix(10).flatMap(\.faults).map(\.kind)) == Set(DrawnFaultKind.names + ["partition"]))
        #expect(Set(guided.prefix(10).flatMap(\.chaos.points)) == Set(ChaosPoint.allCases))
        #expect(Set(guided.flatMap(\.chaos.often)) == Set(ChaosPoint.allCases.filter(\.onlyDivides)))
    }

    @Test("guided swarm: a value moves the way in which states get rarer", arguments: [true, false])
    func slope(isRising: Bool) throws {
        let scenario = try Sample.scenario(adding: "[swarm]\nvary = [\"link.*.loss 0..10%\"]")
        var guide = SwarmGuide(scenario: scenario, from: 1)
        let thousandths = (UInt64(1)...32).map { seed in
            let lenders = guide.propose(seed: seed)
            let loss = Int(scenario.drawn(seed: seed, loans: guide.loans(lenders, seed: seed)).links[0].model.loss / 100)
            let far = isRising ? loss : 1_000 - loss
            _ = guide.learn(lenders, states: (0...(far / 10)).map { state("count \($0)", 1) })
            guide.weigh()
            return far
        }
        #expect(thousandths.suffix(16).count { $0 > 667 } >= 10, "\(thousandths)")
    }

    @Test("guided swarm: what has no chance is never switched on")
    func never() throws {
        let scenario = try Sample.scenario("swarm.faults.kinds=0%", adding: swarm)
        var guide = SwarmGuide(scenario: scenario, from: 1)
        let lenders = guide.propose(seed: 2)
        let drawn = scenario.drawn(seed: 2, loans: guide.loans(lenders, seed: 2))
        #expect(drawn.faults.allSatisfy { $0.id == "cut" } && !drawn.chaos.points.isEmpty)
        let orderly = try Sample.scenario("swarm.chaos.sites=0%", adding: swarm)
        guide = SwarmGuide(scenario: orderly, from: 1)
        let others = guide.propose(seed: 2)
        #expect(!orderly.drawn(seed: 2, loans: guide.loans(others, seed: 2)).hasChaos)
    }
}

@Suite struct GuidedSwarmTests {
    private let directory = "\(ScenarioLibrary.root)../.build/sim-tests/\(UInt64.random(in: .min ... .max))"

    private func command(_ text: String, count: UInt64) throws -> SwarmCommand {
        try FileAccess.makeDirectory(directory)
        try FileAccess.write(Array(text.utf8), to: "\(directory)/scenario.toml")
        var command = SwarmCommand(file: "\(directory)/scenario.toml", count: count, jobs: 1)
        command.overrides = ["run.duration=10s", "workload.0.rate=5/s"]
        command.directory = directory
        command.isGuided = true
        return command
    }

    @Test("guided swarm: watching changes nothing of a run, and sees states of every kind")
    func watching() throws {
        let more = """
            [[fault]]
            id = "stop"
            kind = "pause"
            select = "node:1"
            at = "6s"
            for = "1s"

            [chaos]
            points = ["broadcast.push-skipped"]
            """
        let scenario = try Sample.scenario("run.duration=14s", "workload.0.keys={ dist = \"uniform\", n = 3 }", adding: more)
        let (report, states) = StateWatcher.run(Simulation(scenario: scenario, seed: 1))
        #expect(report == Simulation(scenario: scenario, seed: 1).run())
        let names = states.map(\.check)
        #expect(Set(names.compactMap { StateKind(state: $0) }) == Set(StateKind.allCases))
        #expect(names.contains("overlap partition and pause") && names.contains("ledger gaps of a writer"))
        #expect(names.contains("merge items: write that loses, crossing an own write"), "\(names)")
        // With one writer and no fault nothing crosses, and nothing overlaps.
        var calm = try Sample.scenario("run.duration=10s", "workload.0.at=node:0")
        calm.faults = []
        let few = StateWatcher.run(Simulation(scenario: calm, seed: 1)).states.map(\.check)
        #expect(few.contains("merge items: write of a new row") && !few.contains { $0.contains("crossing") || $0.hasPrefix("overlap") })
    }

    @Test("guided swarm: each failure is a file that is the very same run, and the report keeps the way to it")
    func failures() throws {
        var command = try command(Sample.text + "[[check]]\nmetric = \"propagation.p50_ms\"\nat_most = 0.001\n" + swarm, count: 3)
        command.keepGoing = true
        command.mutant = .countedTwice
        let report = try command.run { _ in }
        #expect(report.failures.map(\.seed) == [1, 2, 3])
        var digest = Fingerprint.zero
        for seed in UInt64(1)...3 {
            let file = "\(directory)/seed-\(seed)/scenario.toml"
            #expect(report.reproduction(seed: seed) == "patina sim run \(file) --seed \(seed) --mutant version-counted-twice")
            var hasher = Fingerprint.Hasher()
            hasher.combine(seed)
            hasher.combine(try SimulationCommand.run(file: file, seed: seed, mutant: .countedTwice).traceHash)
            digest += hasher.finish()
        }
        #expect(digest == report.digest)
        let read = try SwarmCommand.merge(files: ["\(directory)/swarm.json"])
        #expect(read.guidance == report.guidance && read.reproduction(seed: 2) == report.reproduction(seed: 2))
        command.keepGoing = false
        #expect(try command.run { _ in }.runs == 1)
    }

    @Test("guided swarm: shards, and a scenario with nothing to vary, are refused with what to do")
    func refusals() throws {
        let bare = try command(Sample.text, count: 2)
        #expect(#expect(throws: ScenarioError.self) { try bare.run { _ in } }?.description.contains("name it in [swarm]") == true)
        var part = try command(Sample.text + swarm, count: 2)
        part.shard = (1, 2)
        #expect(#expect(throws: ScenarioError.self) { try part.run { _ in } }?.description.contains("another --from") == true)
    }

    @Test("guided swarm: loans and states survive their lines, and a damaged line is no request")
    func lines() throws {
        for loans in [[], [SwarmLoan(choice: .max, seed: 0), SwarmLoan(choice: 1, seed: .max)]] {
            let request = WorkerRequest(seed: 7, file: "/a b/c,d.toml", draws: true, loans: loans)
            #expect(WorkerRequest(line: request.line) == request)
        }
        for kind in ["", "guided,", "guided,1", "guided,1:x", "guided,1:2:3", "swarm,1:2"] {
            #expect(WorkerRequest(line: "\(kind) 1 - /a") == nil)
        }
        var result = WorkerResult()
        #expect(!result.line.contains("states"))
        result.states = [state("merge \"a\"", 3)]
        #expect(try WorkerResult(line: result.line) == result)
    }
}
