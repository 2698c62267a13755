// Goal: a guided swarm draws only what [swarm] allows, soon tries every fault and chaos point, and saves each failure as a file that
// fails again.
// Method: the guide on its own, and short runs of the sample scenario.
import PatinaProtocol
import Testing

@testable import PatinaSim

private let swarm = """

    [swarm]
    vary = ["link.*.loss 0..10%", "workload.*.every x0.5..x2", "fault.*"]
    faults = { kinds = "10%", strike = "10%" }
    chaos = { sites = "10%", fire = "10%" }
    """

private func fired(_ name: String, _ count: UInt64) -> WorkerResult.Occurrence { WorkerResult.Occurrence(check: name, count: count) }

@Suite struct SwarmGuideTests {
    @Test("guided swarm: a loan changes one choice and no other, and all loans of a seed give its draw")
    func borrowedChoices() throws {
        let scenario = try Sample.scenario(adding: swarm)
        let choices = SwarmSpace(scenario).choices()
        #expect(choices.count == 3 + DrawnFaultKind.all.count + ChaosPoint.allCases.count)
        #expect(
            scenario.drawn(seed: 1, borrowedChoices: choices.map { BorrowedChoice(choice: $0.key, seed: 2) }) == scenario.drawn(seed: 2))
        var mixed = scenario.drawn(seed: 1, borrowedChoices: [BorrowedChoice(choice: SwarmChoice.value(path: ".link.0.loss").key, seed: 2)])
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

    @Test("guided swarm: each doubling of a count is a new state, and a lower count never is")
    func coverage() {
        var coverage = FaultCoverage()
        let isNew = [3, 2, 1, 4, 7, 0].map { coverage.add([fired("crash", $0)]) }
        #expect(isNew == [true, false, false, true, false, false] && coverage.states == 3)
        let isOtherKindNew = coverage.add([fired("crash", 1), fired("pause", 1)])
        #expect(isOtherKindNew && coverage.states == 4)
    }

    private func draws(_ scenario: Scenario) -> [Scenario] {
        var guide = SwarmGuide(scenario: scenario, from: 1)
        return (UInt64(1)...64).map { seed in
            let sourceSeeds = guide.propose(seed: seed)
            guide.remember(sourceSeeds)
            #expect(guide.corpusCount <= SwarmGuide.corpusMaximum)
            return scenario.drawn(seed: seed, borrowedChoices: guide.borrowedChoices(sourceSeeds, seed: seed))
        }
    }

    @Test("guided swarm: draws have more faults, stay within their ranges, and soon have tried everything")
    func bolder() throws {
        let scenario = try Sample.scenario(adding: swarm)
        let (guided, plain) = (draws(scenario), (UInt64(1)...64).map { scenario.drawn(seed: $0) })
        for index in guided.indices { #expect((guided[index] == plain[index]) == (UInt64(index + 1) % SwarmGuide.plainInterval == 0)) }
        #expect(guided.flatMap(\.faults).count > plain.flatMap(\.faults).count)
        #expect(guided.allSatisfy { $0.links[0].model.loss <= 100_000 })
        #expect(Set(guided.prefix(10).flatMap(\.faults).map(\.kind)) == Set(DrawnFaultKind.names + ["partition"]))
        #expect(Set(guided.prefix(10).flatMap(\.chaos.points)) == Set(ChaosPoint.allCases))
        #expect(Set(guided.flatMap(\.chaos.often)) == Set(ChaosPoint.allCases.filter(\.onlyDivides)))
    }

    @Test("guided swarm: what has no chance is never switched on")
    func never() throws {
        let scenario = try Sample.scenario("swarm.faults.kinds=0%", adding: swarm)
        var guide = SwarmGuide(scenario: scenario, from: 1)
        let sourceSeeds = guide.propose(seed: 2)
        let drawn = scenario.drawn(seed: 2, borrowedChoices: guide.borrowedChoices(sourceSeeds, seed: 2))
        #expect(drawn.faults.allSatisfy { $0.id == "cut" } && !drawn.chaos.points.isEmpty)
        let orderly = try Sample.scenario("swarm.chaos.sites=0%", adding: swarm)
        guide = SwarmGuide(scenario: orderly, from: 1)
        let others = guide.propose(seed: 2)
        #expect(!orderly.drawn(seed: 2, borrowedChoices: guide.borrowedChoices(others, seed: 2)).hasChaos)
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

    @Test("guided swarm: a run reports how often its faults fired")
    func faultCounts() throws {
        let report = Simulation(scenario: try Sample.scenario("run.duration=14s"), seed: 1).run()
        #expect(WorkerResult(report).faults == [fired("partition", 1)])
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
        #expect(#expect(throws: ScenarioError.self) { try bare.run { _ in } }?.description.contains("add it to [swarm]") == true)
        var part = try command(Sample.text + swarm, count: 2)
        part.shard = (1, 2)
        #expect(#expect(throws: ScenarioError.self) { try part.run { _ in } }?.description.contains("different --from") == true)
    }

    @Test("guided swarm: loans and fault counts survive their lines, and a damaged line is no request")
    func lines() throws {
        for borrowedChoices in [[], [BorrowedChoice(choice: .max, seed: 0), BorrowedChoice(choice: 1, seed: .max)]] {
            let request = WorkerRequest(seed: 7, file: "/a b/c,d.toml", draws: true, borrowedChoices: borrowedChoices)
            #expect(WorkerRequest(line: request.line) == request)
        }
        for kind in ["", "guided,", "guided,1", "guided,1:x", "guided,1:2:3", "swarm,1:2"] {
            #expect(WorkerRequest(line: "\(kind) 1 - /a") == nil)
        }
        var result = WorkerResult()
        #expect(!result.line.contains("faults"))
        result.faults = [fired("crash", 3)]
        #expect(try WorkerResult(line: result.line) == result)
    }
}
