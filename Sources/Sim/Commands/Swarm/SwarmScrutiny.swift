import PatinaJSON
import PatinaProtocol
import PatinaSimMeasures

/// For how much of a swarm with an agent's defaults each check was in force, and not suspended by an exemption.
package struct SwarmScrutiny: Hashable, Sendable {
    package struct Check: Hashable, Sendable {
        package var name: String
        /// The seeds in which it had something to judge, and their simulated milliseconds.
        package var seeds: UInt64
        package var milliseconds: UInt64
        /// The part of those in which it was in force.
        package var seedsInForce: UInt64
        package var millisecondsInForce: UInt64
    }

    /// Sorted by name.
    package private(set) var checks: [Check] = []

    init() {}

    init(_ report: SimulationReport) {
        let time = UInt64(report.simulatedTime.milliseconds)
        checks = report.coverage.filter { $0.occasions > 0 }.map { each in
            Check(
                name: each.check, seeds: 1, milliseconds: time, seedsInForce: each.judged > 0 ? 1 : 0,
                millisecondsInForce: each.occasions.dividingFullWidth(time.multipliedFullWidth(by: each.judged)).quotient)
        }.sorted { $0.name < $1.name }
    }

    mutating func add(_ other: SwarmScrutiny) {
        for check in other.checks {
            guard let place = checks.firstIndex(where: { $0.name == check.name }) else {
                checks.insert(check, at: checks.count { $0.name < check.name })
                continue
            }
            checks[place].seeds += check.seeds
            checks[place].milliseconds += check.milliseconds
            checks[place].seedsInForce += check.seedsInForce
            checks[place].millisecondsInForce += check.millisecondsInForce
        }
    }

    /// The members of a JSON object, each of which fits on one line. There are none for a scenario without an agent's defaults.
    var fields: [(name: String, value: String)] {
        guard !checks.isEmpty else { return [] }
        let checks = checks.map { check in
            "{\"check\": \(IndentedJSONWriter.quote(check.name)), \"seeds\": \(check.seeds), \"sim_ms\": \(check.milliseconds), "
                + "\"seeds_in_force\": \(check.seedsInForce), \"sim_ms_in_force\": \(check.millisecondsInForce)}"
        }
        // Existing readers expect `known_faults`.
        return [("in_force", "[\(checks.joined(separator: ", "))]"), ("known_faults", "[]")]
    }

    /// Reads the object that has `fields`.
    init(_ object: JSONDocument) throws(JSONFailure) {
        for each in try object["in_force"]?.elements() ?? [] {
            checks.append(
                Check(
                    name: try each.required("check").string(), seeds: try each.required("seeds").whole(),
                    milliseconds: try each.required("sim_ms").whole(), seedsInForce: try each.required("seeds_in_force").whole(),
                    millisecondsInForce: try each.required("sim_ms_in_force").whole()))
        }
    }
}
