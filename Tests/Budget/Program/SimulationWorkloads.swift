import PatinaSim

/// The cost of an event in a simulated cluster of 40 nodes, from reading the scenario to evaluating its checks.
enum SimulationWorkloads {
    static let scenario = "scenarios/scale/hundred.toml"
    static let nodes = "topology.nodes=40"
    /// One write at most: what is left is opening the stores, and membership.
    static let quiet = "workload.0.rate=0.001/s"

    static let all: [Workload] = [
        Workload(name: "simulation.writes", unit: "event") { try run($0, [nodes]) },
        Workload(name: "simulation.quiet", unit: "event") { try run($0, [nodes, quiet]) },
    ]

    private static func run(_ counter: Counter, _ overrides: [String]) throws -> Int {
        // The first run of a process also makes what all later ones use; it is part of no event.
        _ = try SimulationCommand.run(file: scenario, overrides: ["topology.nodes=3", quiet, "run.duration=30s"])
        return try counter.count { Int(try SimulationCommand.run(file: scenario, overrides: overrides).events) }
    }
}
