import PatinaProtocol

/// The part of a scenario that the features of one seed have drawn so far, as TOML and as overrides in the syntax of `--set`.
struct FeatureDraw {
    /// The retention of tombstones. Faults then come in two short windows, so that nothing is delayed by half of it.
    static let tombstoneRetention = Duration.seconds(44)
    private static let warmup = Duration.seconds(3)
    private static let recoveryTime = Duration.seconds(45)
    private static let faultLength = Duration.milliseconds(200)...Duration.seconds(5)

    let enabled: [String]
    let nodes: Int
    /// The workloads go on for 35 seconds after the other faults, so that a long one can occur alone. No short retention forbids that.
    let hasCalmPeriod: Bool
    /// The stream of the feature that is drawing.
    var random: Random
    private(set) var overrides: [String] = []
    private(set) var sections = ""
    /// The checks that a documented limit does not let this seed pass.
    private(set) var liftedChecks: [Check] = []
    /// How long after the last fault the `eventually` checks may take; nil leaves it to the scenario.
    private(set) var settling: Duration?
    private var drainTime = Duration.zero
    /// When faults may start.
    private let windows: [ClosedRange<Duration>]
    private let heal: Duration
    private var faultCount = 0

    init(enabled: [String], random: Random) {
        (self.enabled, self.random) = (enabled, random)
        nodes = 3 + self.random.below(3)
        let hasTombstones = enabled.contains("tombstones")
        // Joins and rotations need most hosts, so with certificates the other faults often begin late.
        let (start, end) =
            enabled.contains("certificates") ? (self.random.below(3) == 0 ? Self.warmup : .seconds(28), 56) : (Self.warmup, 27)
        windows = hasTombstones ? [Self.warmup ... .seconds(12), .seconds(45) ... .seconds(50)] : [start ... .seconds(end)]
        hasCalmPeriod = enabled.contains("services") && !["tombstones", "keys", "dropped-tables"].contains(where: enabled.contains)
        heal = .seconds(hasTombstones ? 56 : hasCalmPeriod ? 68 : end + 6)
        set("topology.nodes", "\(nodes)")
        set("run.warmup", Self.warmup)
    }

    /// Lets the run go on for at least this long after the last fault.
    mutating func drain(for time: Duration) {
        drainTime = max(drainTime, time)
        set("run.drain", drainTime)
        set("run.duration", heal + drainTime)
    }

    /// Allows for a timeout that a fault may leave running.
    mutating func settle(within time: Duration) { settling = max(settling ?? .zero, time) }

    /// Ends the run in liveness: once the cluster has had time to settle, clients write and change the schema at every host.
    mutating func requireRecovery() {
        let bound = max(settling ?? .zero, Self.recoveryTime)
        func after(_ seconds: Int) -> String { "heal + \(Quantity.print(bound + .seconds(seconds)))" }
        set("node.checks.recovery", bound)
        drain(for: bound + .seconds(15))
        let keys = ("keys", #"{ dist = "uniform", n = 1000 }"#)
        workload("upsert", ("table", "services"), ("rate", "\(3 * nodes)/s"), keys, ("from", after(0)), ("to", after(2)))
        guard has("shared-schema") || has("dropped-tables") else { return }
        for node in 0..<nodes - (has("removals") ? 1 : 0) {
            let sql = ("sql", #"["CREATE INDEX recovered_\#(node) ON items (name)"]"#)
            fault("ddl", [("select", "node:\(node)"), ("at", after(2)), sql])
        }
    }

    /// The host that is removed or lost for good, if any is.
    var lastNode: String { "node:\(nodes - 1)" }

    func has(_ feature: String) -> Bool { enabled.contains(feature) }

    mutating func pick<Choice>(_ choices: Choice...) -> Choice { choices[random.below(choices.count)] }

    mutating func set(_ path: String, _ value: String) { overrides.append("\(path)=\(value)") }

    mutating func set(_ path: String, _ time: Duration) { set(path, Quantity.print(time)) }

    mutating func set(_ path: String, among values: String...) { set(path, values[random.below(values.count)]) }

    mutating func lift(_ checks: Check...) { liftedChecks += checks }

    /// Adds a section. A value is quoted unless it is a number, a list or a table.
    mutating func add(_ section: String, _ keys: [(String, String)]) {
        sections += "\n[[\(section)]]\n"
        for (key, value) in keys {
            let isBare = value.hasPrefix("[") || value.hasPrefix("{") || Int(value) != nil && key != "bits" || key == "bits" && value == "1"
            sections += "\(key) = \(isBare ? value : "\"\(value)\"")\n"
        }
    }

    mutating func workload(_ kind: String, _ keys: (String, String)...) { add("workload", [("kind", kind)] + keys) }

    /// A random time at which a fault may start.
    mutating func moment() -> Duration {
        .milliseconds(random.duration(in: windows[random.below(windows.count)]).milliseconds)
    }

    /// Adds a fault that fires once. It selects one random node unless `keys` says otherwise, and never destroys the only copy of a write.
    mutating func fault(_ kind: String, at time: Duration? = nil, _ keys: [(String, String)] = []) {
        guard let definition = FaultKind.named(kind) else { preconditionFailure("a feature names the unknown fault kind \(kind)") }
        var keys = keys
        func offer(_ key: String, _ value: String) { if !keys.contains(where: { $0.0 == key }) { keys.append((key, value)) } }
        if !keys.contains(where: { $0.0 == "every" }) { offer("at", Quantity.print(time ?? moment())) }
        if definition.lasts { offer("for", Quantity.print(.milliseconds(random.duration(in: Self.faultLength).milliseconds))) }
        if definition.keys.contains(where: { $0.name == "select" }) { offer("select", "1 random") }
        if definition.keys.contains(where: { $0.name == "loses" }) { offer("loses", "nothing") }
        faultCount += 1
        add("fault", [("id", "\(kind)-\(faultCount)"), ("kind", kind)] + keys)
    }

    /// Adds a fault up to twice, or not at all.
    mutating func sometimes(_ kind: String, _ keys: (String, String)...) { for _ in 0..<pick(0, 1, 1, 2) { fault(kind, keys) } }

    /// Adds a command that a random node runs at this mean interval, from the warmup until the faults heal.
    mutating func repeatedly(_ kind: String, every interval: String, _ keys: (String, String)...) {
        fault(kind, [("every", "exp(\(interval))")] + keys)
    }
}
