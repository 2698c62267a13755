import PatinaProtocol
import PatinaTOML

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

extension ScenarioReader {
    // MARK: [chaos]

    func readChaos() throws(ScenarioError) -> ChaosSettings {
        guard let table = try top.table("chaos", allowed: ["points", "fire", "often"]) else { return ChaosSettings() }
        func points(_ key: String, otherwise: [String]) throws(ScenarioError) -> [ChaosPoint] {
            var chosen: [ChaosPoint] = []
            for pattern in try table.strings(key) ?? otherwise {
                guard let points = ChaosSettings.points(pattern) else {
                    throw table.error(
                        key, "there is no chaos point \"\(pattern)\"; \"patina sim chaos\" lists them",
                        suggestion: Spelling.nearest(to: pattern, among: ChaosPoint.allCases.map(\.name)))
                }
                chosen += points
            }
            return ChaosPoint.allCases.filter { chosen.contains($0) }
        }
        let (on, often) = (try points("points", otherwise: ["*"]), try points("often", otherwise: []))
        return ChaosSettings(
            points: ChaosPoint.allCases.filter { on.contains($0) || often.contains($0) }, fire: try table.share("fire") ?? 100_000,
            often: often)
    }
}

extension Scenario {
    /// Whether any chaos point may strike.
    package var hasChaos: Bool { chaos.configuration.isOn }
}
