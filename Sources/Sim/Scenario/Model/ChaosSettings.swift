import PatinaProtocol

/// `[chaos]`: the points in the code at which something legal and unlucky happens now and then. `docs/reference/scenarios.md` lists them.
package struct ChaosSettings: Hashable, Sendable {
    /// Those that are on, in the order of the list.
    package var points: [ChaosPoint] = []
    /// How often one of them strikes when the code comes by, in millionths.
    package var fire: UInt32 = 100_000
    /// Those that strike every second time, if they are on and `fire` is less.
    package var often: [ChaosPoint] = []

    package var configuration: ChaosConfiguration { ChaosConfiguration(points: points, fire: fire, often: often) }

    /// Names, and `*` or the part before the point with `.*`; nil when one means nothing.
    package static func points(_ pattern: String) -> [ChaosPoint]? {
        if let point = ChaosPoint(name: pattern) { return [point] }
        guard pattern.hasSuffix("*") else { return nil }
        let found = ChaosPoint.allCases.filter { $0.name.hasPrefix(pattern.dropLast()) }
        return found.isEmpty ? nil : found
    }
}

extension Scenario {
    /// Whether any chaos point may strike.
    package var hasChaos: Bool { chaos.configuration.isOn }
}
