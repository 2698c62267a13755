/// A scenario or topology that is compiled into the executable, so that the demo and the tour work without a checkout.
///
/// A built-in file is used only when there is no such file on disk.
package struct BuiltInFile: Sendable {
    /// The file name without its folder and extension, such as `partition-heal`.
    package let name: String
    /// The path of the original in the repository.
    package let path: String
    package let text: String

    /// The scenario of `patina sim swarm --all`.
    package static let everything = "swarm-all"

    package static let scenarios = [
        BuiltInFile("partition-heal", in: "scenarios/smoke", partitionHealText),
        BuiltInFile("restart-three", in: "scenarios/smoke", restartThreeText),
        BuiltInFile("swarm-five", in: "scenarios/smoke", swarmFiveText),
        BuiltInFile(everything, in: "scenarios/smoke", swarmAllText),
    ]
    package static let topologies = [BuiltInFile("fly-19", in: "topologies", fly19Text)]

    private init(_ name: String, in folder: String, _ text: String) {
        self.name = name
        path = "\(folder)/\(name).toml"
        self.text = text
    }

    /// Finds a scenario by its name or by its path in the repository.
    static func scenario(_ nameOrPath: String) -> BuiltInFile? {
        scenarios.first { [$0.name, $0.path, "./\($0.path)"].contains(nameOrPath) }
    }
}
