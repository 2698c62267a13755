import PatinaProtocol
import PatinaSimScenario

/// Decides what a guided swarm draws next. It keeps the draws of runs that reached new states, and makes new ones of two of them, with
/// what was tried least switched on and some values moved towards an end of their range. Of a run it knows the states alone.
struct SwarmGuide {
    /// For each choice the seed that makes it.
    typealias Lenders = [UInt64]

    private struct Kept {
        let lenders: Lenders
        let states: [Int]
        var rarity: UInt64 = 0
    }

    private let space: SwarmSpace
    private let choices: [SwarmChoice]
    private let first: UInt64
    private let isBlind: Bool
    private(set) var census = StateCensus()
    private var corpus: [Kept] = []
    /// By choice: in how many draws it was on.
    private var tried: [UInt64]
    /// By choice: 1 where greater values go with rarer states in the corpus, -1 where lesser ones do, 0 where nothing is known.
    private var slopes: [Int]

    /// Draws that are kept; those with the most common states go.
    static let corpusMaximum = 32
    /// The last run of so many is drawn as without guidance, so that what the guide has no eye for is still found.
    static let plainInterval: UInt64 = 8
    /// A parent is the rarest of so many that are drawn from the corpus.
    private static let rivals = 4
    /// Of a hundred faults and chaos points: those that stay on when none, one or both parents have them; those that are added.
    private static let inherited = [0, 30, 85]
    private static let added = 15
    /// Of a hundred values those that move, and of a hundred of these those that follow their slope.
    private static let moved = 40
    private static let following = 70
    /// A value that moves is the least or the greatest of so many.
    private static let valueSamples = 6
    /// A fault that is switched on has the most strikes of so many seeds that have it on; so many seeds are asked at most.
    private static let strikeSamples = 2
    private static let lendersAsked = 1_000
    /// Mixtures that may make no sense as a scenario before a run is drawn without guidance.
    private static let attemptsMaximum = 8

    init(scenario: Scenario, from first: UInt64, isBlind: Bool = false) {
        space = SwarmSpace(scenario)
        choices = space.choices()
        tried = choices.map { _ in 0 }
        slopes = choices.map { _ in 0 }
        self.first = first
        self.isBlind = isBlind
    }

    var hasChoices: Bool { !choices.isEmpty }
    var corpusCount: Int { corpus.count }

    func loans(_ lenders: Lenders, seed: UInt64) -> [SwarmLoan] {
        let loans = zip(choices, lenders).filter { $0.1 != seed }.map { SwarmLoan(choice: $0.0.key, seed: $0.1) }
        guard !loans.isEmpty else { return [] }
        // Such a point matters at the few large transactions or answers of a run only, which the chance of the file seldom meets.
        var random = Random(seed: seed).fork("often")
        let often = space.dividing.filter { _ in random.below(2) == 0 }
        return loans + often.map { SwarmLoan(choice: SwarmChoice.often(point: $0.name).key, seed: seed) }
    }

    // MARK: Learning

    /// Takes note of a run; true when it reached a new state.
    mutating func learn(_ lenders: Lenders, states reached: [WorkerResult.Occurrence]) -> Bool {
        let (states, isNew) = census.add(reached)
        if isNew || isBlind { corpus.append(Kept(lenders: lenders, states: isBlind ? [] : states)) }
        return isNew
    }

    /// Weighs the corpus anew, and brings it back to its bound. Of equals the older one goes.
    mutating func weigh() {
        for index in corpus.indices { corpus[index].rarity = census.rarity(of: corpus[index].states) }
        while corpus.count > Self.corpusMaximum, let least = corpus.indices.min(by: { (corpus[$0].rarity, $0) < (corpus[$1].rarity, $1) }) {
            corpus.remove(at: least)
        }
        // By rank, so that one run with many new states does not decide alone. The ranks add up to zero.
        let ranks = corpus.map { kept in corpus.count { $0.rarity < kept.rarity } - corpus.count { $0.rarity > kept.rarity } }
        for (index, choice) in choices.enumerated() where !choice.isSwitch {
            slopes[index] = zip(corpus, ranks).reduce(0) { $0 + $1.1 * space.amount(of: choice, seed: $1.0.lenders[index]) }.signum()
        }
    }

    // MARK: Drawing

    /// The draw of the run with this seed.
    mutating func propose(seed: UInt64) -> Lenders {
        var random = Random(seed: seed).fork("guide")
        for _ in 0..<Self.attemptsMaximum where (seed - first) % Self.plainInterval != Self.plainInterval - 1 {
            var lenders = cross(seed: seed, using: &random)
            switchOn(&lenders, using: &random)
            // Also where it makes no sense: a kind that this scenario cannot have would be the least tried for ever.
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

    private func parent(using random: inout Random) -> Lenders? {
        var best: Kept?
        for _ in 0..<Self.rivals {
            if let rival = random.element(of: corpus), best.map({ rival.rarity > $0.rarity }) ?? true { best = rival }
        }
        return best?.lenders
    }

    /// What is not taken from a parent the run's own seed draws.
    private func cross(seed: UInt64, using random: inout Random) -> Lenders {
        let parents = [parent(using: &random), parent(using: &random)].compactMap(\.self)
        var lenders = choices.map { _ in seed }
        for (index, choice) in choices.enumerated() {
            if choice.isSwitch {
                let having = parents.filter { isOn(index, in: $0) }
                if let parent = having.first, random.below(100) < Self.inherited[having.count] { lenders[index] = parent[index] }
            } else if random.below(100) < Self.moved {
                let follows = slopes[index] != 0 && random.below(100) < Self.following
                let sign = follows ? slopes[index] : random.below(2) * 2 - 1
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
