import PatinaProtocol

/// The `[chaos]` section: which chaos points are enabled and how often they fire. At a chaos point the code takes a legal but unlucky path.
/// `Sources/Sim/testing-patina.md` lists them.
package struct ChaosSettings: Hashable, Sendable {
    /// The enabled points, in the order of `ChaosPoint.allCases`.
    package var points: [ChaosPoint] = []
    /// The probability that an enabled point fires when it is reached, in millionths.
    package var fire: UInt32 = 100_000
    /// Points that fire at least half of the time when they are enabled.
    package var often: [ChaosPoint] = []

    package var configuration: ChaosConfiguration { ChaosConfiguration(points: points, fire: fire, often: often) }

    /// The points that match a name or a prefix pattern such as `store.*`, or nil if none does.
    package static func points(_ pattern: String) -> [ChaosPoint]? {
        if let point = ChaosPoint(name: pattern) { return [point] }
        guard pattern.hasSuffix("*") else { return nil }
        let found = ChaosPoint.allCases.filter { $0.name.hasPrefix(pattern.dropLast()) }
        return found.isEmpty ? nil : found
    }
}

extension Scenario {
    /// True if any chaos point can fire.
    package var hasChaos: Bool { chaos.configuration.isOn }
}
