import PatinaProtocol
import PatinaSimScenario

/// Chooses the parameters of each run of a guided swarm.
///
/// It is more aggressive than independent draws: it combines the faults and chaos points of two recent runs, adds those that were tried
/// least, and moves some values towards an end of their range. It does not look at what happened inside a run.
struct SwarmGuide {
    /// For each choice, the seed whose draw is used for it.
    typealias SourceSeeds = [UInt64]

    private let space: SwarmSpace
    private let choices: [SwarmChoice]
    private let first: UInt64
    /// The draws of the latest runs that passed, oldest first.
    private var corpus: [SourceSeeds] = []
    /// For each choice, the number of draws in which it was enabled.
    private var tried: [UInt64]

    static let corpusMaximum = 32
    /// One run in this many is drawn without guidance, so that bugs which need a quiet run are still found.
    static let plainInterval: UInt64 = 8
    /// The percent chance that a fault or chaos point stays enabled when neither, one or both parents have it.
    private static let inherited = [0, 30, 85]
    /// The percentage of all faults and chaos points that each draw adds.
    private static let added = 15
    /// The percentage of values that move towards an end of their range.
    private static let moved = 40
    /// A value that moves is the least or the greatest of this many samples.
    private static let valueSamples = 6
    /// An added fault takes the draw that fires most often among `firingSamples` seeds that enable it, out of at most `seedsSampled`.
    private static let firingSamples = 2
    private static let seedsSampled = 1_000
    /// After this many combinations that are not valid scenarios, the run is drawn without guidance.
    private static let attemptsMaximum = 8

    init(scenario: Scenario, from first: UInt64) {
        space = SwarmSpace(scenario)
        choices = space.choices()
        tried = choices.map { _ in 0 }
        self.first = first
    }

    var hasChoices: Bool { !choices.isEmpty }
    var corpusCount: Int { corpus.count }

    func borrowedChoices(_ sourceSeeds: SourceSeeds, seed: UInt64) -> [BorrowedChoice] {
        let borrowedChoices = zip(choices, sourceSeeds).filter { $0.1 != seed }.map { BorrowedChoice(choice: $0.0.key, seed: $0.1) }
        guard !borrowedChoices.isEmpty else { return [] }
        // These points matter only for the few large transactions or responses of a run, which the configured rate rarely hits.
        var random = Random(seed: seed).fork("often")
        let often = space.dividing.filter { _ in random.below(2) == 0 }
        return borrowedChoices + often.map { BorrowedChoice(choice: SwarmChoice.often(point: $0.name).key, seed: seed) }
    }

    /// Makes the draw of a run that passed a possible parent of later draws.
    mutating func remember(_ sourceSeeds: SourceSeeds) {
        corpus.append(sourceSeeds)
        if corpus.count > Self.corpusMaximum { corpus.removeFirst() }
    }

    // MARK: Drawing

    /// The draw of the run with this seed.
    mutating func propose(seed: UInt64) -> SourceSeeds {
        var random = Random(seed: seed).fork("guide")
        for _ in 0..<Self.attemptsMaximum where (seed - first) % Self.plainInterval != Self.plainInterval - 1 {
            var sourceSeeds = cross(seed: seed, using: &random)
            switchOn(&sourceSeeds, using: &random)
            // Invalid draws count too. Otherwise a fault that this scenario cannot have would always be the least tried.
            note(sourceSeeds)
            if space.draw(seed: seed, borrowedChoices: borrowedChoices(sourceSeeds, seed: seed)) != nil { return sourceSeeds }
        }
        let own = choices.map { _ in seed }
        note(own)
        return own
    }

    private func isOn(_ index: Int, in sourceSeeds: SourceSeeds) -> Bool { space.amount(of: choices[index], seed: sourceSeeds[index]) > 0 }

    private mutating func note(_ sourceSeeds: SourceSeeds) {
        for index in choices.indices where choices[index].isSwitch && isOn(index, in: sourceSeeds) { tried[index] += 1 }
    }

    /// Combines two parents. The run's own seed draws every choice that is not inherited.
    private func cross(seed: UInt64, using random: inout Random) -> SourceSeeds {
        let parents = [random.element(of: corpus), random.element(of: corpus)].compactMap(\.self)
        var sourceSeeds = choices.map { _ in seed }
        for (index, choice) in choices.enumerated() {
            if choice.isSwitch {
                let having = parents.filter { isOn(index, in: $0) }
                if let parent = having.first, random.below(100) < Self.inherited[having.count] { sourceSeeds[index] = parent[index] }
            } else if random.below(100) < Self.moved {
                let sign = random.below(2) * 2 - 1
                let samples = (0..<Self.valueSamples).map { _ in random.next() }
                sourceSeeds[index] =
                    samples.max { sign * space.amount(of: choice, seed: $0) < sign * space.amount(of: choice, seed: $1) } ?? seed
            } else if let parent = random.element(of: parents) {
                sourceSeeds[index] = parent[index]
            }
        }
        return sourceSeeds
    }

    private func switchOn(_ sourceSeeds: inout SourceSeeds, using random: inout Random) {
        let switches = choices.indices.filter { choices[$0].isSwitch }
        let off = switches.filter { !isOn($0, in: sourceSeeds) }.map { (tried: tried[$0], lot: random.next(), index: $0) }
        var wanted = (switches.count * Self.added + 99) / 100
        for (_, _, index) in off.sorted(by: { $0 < $1 }) where wanted > 0 {
            var (most, found) = (0, 0)
            for _ in 0..<Self.seedsSampled where found < Self.firingSamples {
                let sourceSeed = random.next()
                let amount = space.amount(of: choices[index], seed: sourceSeed)
                if amount > 0 { found += 1 }
                if amount > most { (most, sourceSeeds[index]) = (amount, sourceSeed) }
            }
            if found > 0 { wanted -= 1 }
        }
    }
}
