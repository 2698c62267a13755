import PatinaProtocol
import PatinaSimScenario

/// One thing that a swarm draws, from a random stream of its own.
enum SwarmChoice: Hashable {
    case value(path: String)
    /// Whether a kind of fault is on, and all its strikes.
    case fault(kind: String)
    case chaos(point: String)
    /// Whether a point that only divides work strikes often. A guide alone makes this choice: without a loan it does not.
    case often(point: String)

    /// That of its stream.
    var name: String {
        switch self {
        case .value(let path): "vary \(path)"
        case .fault(let kind): "fault \(kind)"
        case .chaos(let point): "chaos \(point)"
        case .often(let point): "often \(point)"
        }
    }

    /// Stands for the name in a worker's request, where a path could have any character.
    var key: UInt64 {
        var hasher = Fingerprint.Hasher()
        hasher.combine(name)
        return hasher.finish().low
    }

    /// It is on or off.
    var isSwitch: Bool { if case .value = self { false } else { true } }

    func stream(seed: UInt64, attempt: UInt64 = 0) -> Random { Random(seed: seed).fork("swarm").fork("attempt", attempt).fork(name) }
}

/// A choice that a run makes as another seed does. So whatever is put together of loans could happen in the swarm itself.
struct SwarmLoan: Hashable {
    /// `SwarmChoice.key`.
    var choice: UInt64
    var seed: UInt64

    var text: String { "\(choice):\(seed)" }
}

extension SwarmLoan {
    init?(text: Substring) {
        let numbers = text.split(separator: ":", omittingEmptySubsequences: false).map { UInt64($0) }
        guard numbers.count == 2, let choice = numbers[0], let seed = numbers[1] else { return nil }
        self.init(choice: choice, seed: seed)
    }
}

/// All that the `[swarm]` of a scenario can draw.
struct SwarmSpace {
    /// The scenario without its `[swarm]`.
    let base: Scenario
    private let settings: SwarmSettings
    private let document: DocumentValue

    /// Draws that are looked at to learn the choices: one that leaves a fault out does not come by the values in it.
    private static let surveys: UInt64 = 8

    init(_ scenario: Scenario) {
        var base = scenario
        base.swarm = SwarmSettings()
        // The canonical form has every key, so every knob can be scaled.
        guard let document = try? DocumentValue.parse(base.canonical, file: scenario.file) else {
            preconditionFailure("the canonical form of a scenario can be read")
        }
        self.base = base
        self.document = document
        settings = scenario.swarm
    }

    private func drawing(_ stream: @escaping (SwarmChoice) -> Random) -> SwarmDraw {
        SwarmDraw(settings: settings, scenario: base, document: document, stream: stream)
    }

    /// Nil when what was drawn makes no sense as a scenario.
    func draw(seed: UInt64, loans: [SwarmLoan], attempt: UInt64 = 0) -> Scenario? {
        var draw = drawing { choice in
            let key = choice.key
            return choice.stream(seed: loans.first { $0.choice == key }?.seed ?? seed, attempt: attempt)
        }
        draw.often = dividing.filter { point in loans.contains { $0.choice == SwarmChoice.often(point: point.name).key } }
        return try? ScenarioReader(document: draw.apply(), source: DocumentSource(file: base.file, locator: KeyLocator(""))).read()
    }

    /// The points that a guide may have strike often; none where chaos has no chance.
    var dividing: [ChaosPoint] { (settings.chaos?.sites ?? 0) > 0 ? ChaosPoint.allCases.filter(\.onlyDivides) : [] }

    /// In the order in which they are drawn.
    func choices() -> [SwarmChoice] {
        var found: [SwarmChoice] = []
        for seed in 0..<Self.surveys {
            let draw = drawing { choice in
                if !found.contains(choice) { found.append(choice) }
                return choice.stream(seed: seed)
            }
            _ = draw.apply()
        }
        return found
    }

    /// How much a seed draws of something: strikes of a fault, 1 for a chaos point that is on, and for a value its place in its range,
    /// in thousandths.
    func amount(of choice: SwarmChoice, seed: UInt64) -> Int {
        var random = choice.stream(seed: seed)
        switch choice {
        // Every value grows with the first number of its stream.
        case .value: return random.below(1_000)
        case .chaos: return random.chance(partsPerMillion: settings.chaos?.sites ?? 0) ? 1 : 0
        case .often: return 0
        case .fault(let name):
            guard let kind = DrawnFaultKind.all.first(where: { $0.name == name }) ?? DrawnFaultKind.disks.first(where: { $0.name == name })
            else { return 0 }
            var strikes: [DocumentValue] = []
            drawing { [random] _ in random }.addStrikes(of: kind, to: &strikes)
            return strikes.count
        }
    }
}
