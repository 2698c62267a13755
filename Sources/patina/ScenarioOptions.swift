import PatinaCommandLine

/// The `--set` option of every command that reads a scenario.
struct OverrideOptions: ParsableArguments {
    @Option(
        name: .customLong("set"),
        help: ArgumentHelp(
            "Override a scenario value, such as topology.nodes=50 or link.*.loss=5%. May be repeated.", valueName: "path=value"))
    var settings: [String] = []
}

/// The arguments that name a scenario file and override its values with `--set`.
struct ScenarioOptions: ParsableArguments {
    @Argument(help: ArgumentHelp("A scenario file (TOML), or the name of a built-in scenario such as partition-heal.", valueName: "file"))
    var path: String

    @OptionGroup var overrides: OverrideOptions

    var file: String { InstalledManual.locate(path) }
    var settings: [String] { overrides.settings }
}

/// The `--seed` option of commands that work on a single run.
struct SeedOption: ParsableArguments {
    @Option(help: ArgumentHelp("The random seed. (default: the first of run.seeds)", valueName: "number"))
    var seed: UInt64?
}

/// The `--swarm` option of commands that work on a single run.
struct DrawOption: ParsableArguments {
    @Flag(name: .customLong("swarm"), help: "Randomise the values in [swarm] from the seed, as sim swarm does.")
    var draws = false
}
