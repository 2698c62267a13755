import PatinaProtocol
import PatinaSimScenario

/// Chooses the parameters of each run of a guided swarm.
///
/// It is more aggressive than independent draws: it combines the faults and chaos points of two recent runs, adds those that were tried
/// least, and moves some values towards an end of their range. It does not look at what happened inside a run.
struct SwarmGuide {
    /// For each choice, the seed whose draw is used for it.
    typealias Lenders = [UInt64]

    private let space: SwarmSpace
    private let choices: [SwarmChoice]
    private let first: UInt64
    /// The draws of the latest runs that passed, oldest first.
    private var corpus: [Lenders] = []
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
    /// An added fault takes the draw that fires most often among `strikeSamples` seeds that enable it, out of at most `lendersAsked`.
    private static let strikeSamples = 2
    private static let lendersAsked = 1_000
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

    func loans(_ lenders: Lenders, seed: UInt64) -> [SwarmLoan] {
        let loans = zip(choices, lenders).filter { $0.1 != seed }.map { SwarmLoan(choice: $0.0.key, seed: $0.1) }
        guard !loans.isEmpty else { return [] }
        // These points matter only for the few large transactions or responses of a run, which the configured rate rarely hits.
        var random = Random(seed: seed).fork("often")
        let often = space.dividing.filter { _ in random.below(2) == 0 }
        return loans + often.map { SwarmLoan(choice: SwarmChoice.often(point: $0.name).key, seed: seed) }
    }

    /// Makes the draw of a run that passed a possible parent of later draws.
    mutating func remember(_ lenders: Lenders) {
        corpus.append(lenders)
        if corpus.count > Self.corpusMaximum { corpus.removeFirst() }
    }

    // MARK: Drawing

    /// The draw of the run with this seed.
    mutating func propose(seed: UInt64) -> Lenders {
        var random = Random(seed: seed).fork("guide")
        for _ in 0..<Self.attemptsMaximum where (seed - first) % Self.plainInterval != Self.plainInterval - 1 {
            var lenders = cross(seed: seed, using: &random)
            switchOn(&lenders, using: &random)
            // Invalid draws count too. Otherwise a fault that this scenario cannot have would always be the least tried.
            note(lenders)
            if space.draw(seed: seed, loans: loans(lenders, seed: seed)) != nil { return lenders }
        }
        let own = choices.map { _ in seed }
        note(own)
        return own
    }

    private func isOn(_ index: Int, in lenders: Lenders) -> Bool { space.amount(of: choices[index], seed: lenders[index]) > 0 }

    private mutating func note(_ lenders: Lenders) {
        for index in choices.indices where choices[index].isSwitch && isOn(index, in: lenders) { tried[index] += 1 }
    }

    /// Combines two parents. The run's own seed draws every choice that is not inherited.
    private func cross(seed: UInt64, using random: inout Random) -> Lenders {
        let parents = [random.element(of: corpus), random.element(of: corpus)].compactMap(\.self)
        var lenders = choices.map { _ in seed }
        for (index, choice) in choices.enumerated() {
            if choice.isSwitch {
                let having = parents.filter { isOn(index, in: $0) }
                if let parent = having.first, random.below(100) < Self.inherited[having.count] { lenders[index] = parent[index] }
            } else if random.below(100) < Self.moved {
                let sign = random.below(2) * 2 - 1
                let samples = (0..<Self.valueSamples).map { _ in random.next() }
                lenders[index] =
                    samples.max { sign * space.amount(of: choice, seed: $0) < sign * space.amount(of: choice, seed: $1) } ?? seed
            } else if let parent = random.element(of: parents) {
                lenders[index] = parent[index]
            }
        }
        return lenders
    }

    private func switchOn(_ lenders: inout Lenders, using random: inout Random) {
        let switches = choices.indices.filter { choices[$0].isSwitch }
        let off = switches.filter { !isOn($0, in: lenders) }.map { (tried: tried[$0], lot: random.next(), index: $0) }
        var wanted = (switches.count * Self.added + 99) / 100
        for (_, _, index) in off.sorted(by: { $0 < $1 }) where wanted > 0 {
            var (most, found) = (0, 0)
            for _ in 0..<Self.lendersAsked where found < Self.strikeSamples {
                let lender = random.next()
                let amount = space.amount(of: choices[index], seed: lender)
                if amount > 0 { found += 1 }
                if amount > most { (most, lenders[index]) = (amount, lender) }
            }
            if found > 0 { wanted -= 1 }
        }
    }
}
