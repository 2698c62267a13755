import PatinaProtocol
import PatinaTOML

/// The part of a scenario that the features of one seed have drawn so far, as TOML and as overrides in the syntax of `--set`.
struct FeatureDraw {
    /// The retention of tombstones. Faults then come in two short windows, so that nothing is delayed by half of it.
    static let tombstoneRetention = Duration.seconds(44)
    private static let warmup = Duration.seconds(3)
    private static let recoveryTime = Duration.seconds(45)
    private static let shortestFault = Duration.milliseconds(200)
    /// The time until the faults heal, in a seed with many features.
    private static let usualSpan = Duration.seconds(33)
    /// The product of the nodes and the seconds of faults, which limits the cost of a seed.
    private static let nodeSeconds = 1_200
    static let tagsTable = "CREATE TABLE tags (id INTEGER NOT NULL PRIMARY KEY, tag TEXT);"
    /// A row of this table has a single writer.
    private static let statusTable = "CREATE TABLE status (id INTEGER NOT NULL PRIMARY KEY, state TEXT NOT NULL DEFAULT '');"

    let enabled: [String]
    let nodes: Int
    /// The sizes and durations are drawn over orders of magnitude.
    let isStretched: Bool
    /// The workloads go on for 35 seconds after the other faults, so that a long one can occur alone. No short retention forbids that.
    let hasCalmPeriod: Bool
    let heal: Duration
    /// The stream of the feature that is drawing.
    var random: Random
    private(set) var overrides: [String] = []
    private(set) var sections = ""
    /// The schema files with which the hosts start.
    private(set) var files = [Scenario.builtInSchema]
    /// Rows may differ within a documented limit, so the other checks compare them one by one.
    var mayDiffer = false
    /// How long after the last fault the `eventually` checks may take; nil leaves it to the scenario.
    private(set) var settling: Duration?
    private var drainTime = Duration.zero
    /// When faults may start.
    private let windows: [ClosedRange<Duration>]
    private let longestFault: Duration
    /// The rates of all workloads, in thousandths.
    private var load = 1_000
    private var faultCount = 0
    private var statusWriter: Int?

    /// - Parameter isSparse: the seed has only a few features, so it can afford more hosts or more time.
    init(_ features: [SwarmFeature], isSparse: Bool, random: Random) {
        var random = random
        enabled = features.map(\.name)
        isStretched = isSparse && !features.contains(where: \.needsShortFaults)
        let hasTombstones = enabled.contains("tombstones")
        let fewest = features.map(\.fewestNodes).max() ?? 3
        if isStretched {
            let seconds = random.logUniform(features.contains(where: \.isLasting) ? 80...400 : 20...400)
            nodes = random.logUniform(fewest...max(fewest, min(12, Self.nodeSeconds / seconds)))
            (heal, hasCalmPeriod) = (.seconds(seconds), false)
            (windows, longestFault) = ([Self.warmup...(heal - .seconds(6))], heal / 2)
            load = random.logUniform(10_000...100_000) / seconds
        } else {
            nodes = max(fewest, 3 + random.below(3))
            // Joins and rotations need most hosts, so with certificates the other faults often begin late.
            let (start, end) =
                enabled.contains("certificates") ? (random.below(3) == 0 ? Self.warmup : .seconds(28), 56) : (Self.warmup, 27)
            windows = hasTombstones ? [Self.warmup ... .seconds(12), .seconds(45) ... .seconds(50)] : [start ... .seconds(end)]
            hasCalmPeriod = enabled.contains("services") && !["tombstones", "keys", "dropped-tables"].contains(where: enabled.contains)
            (heal, longestFault) = (.seconds(hasTombstones ? 56 : hasCalmPeriod ? 68 : end + 6), .seconds(5))
        }
        self.random = random
        set("topology.nodes", "\(nodes)")
        set("run.warmup", Self.warmup)
        set("node.checks.accept_limits", "true")
        if isStretched { set("run.load", "\(load / 1_000).\(String(1_000 + load % 1_000).dropFirst())") }
        // A shared schema and a CA begin on the first host.
        if isStretched, !has("shared-schema"), !has("dropped-tables"), pick(true, false) { set("topology.join.via", "2 random") }
        guard has("restores") || has("rollbacks") || features.contains(where: \.isLasting) else { return }
        files.append(Self.statusTable)
        set("schema.sql", Self.list(files))
    }

    static func list(_ texts: [String]) -> String { "[\(texts.map(TOMLText.quote).joined(separator: ", "))]" }

    /// A rate that does not depend on the seed's load.
    func exactly(perMinute count: Int) -> String { "\(count * 1_000 / load)/m" }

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
        workload("upsert", ("table", "services"), ("rate", exactly(perMinute: 180 * nodes)), keys, ("from", after(0)), ("to", after(2)))
        guard has("shared-schema") || has("dropped-tables") else { return }
        for node in 0..<survivors {
            let sql = ("sql", #"["CREATE INDEX recovered_\#(node) ON items (name)"]"#)
            fault("ddl", [("select", "node:\(node)"), ("at", after(2)), sql])
        }
    }

    /// The number of hosts, from the first, that are not removed.
    var survivors: Int { nodes - (has("retirements") ? 2 : has("removals") ? 1 : 0) }

    /// The host that is removed or lost for good, if any is.
    var lastNode: String { "node:\(nodes - 1)" }

    func has(_ feature: String) -> Bool { enabled.contains(feature) }

    mutating func pick<Choice>(_ choices: Choice...) -> Choice { choices[random.below(choices.count)] }

    mutating func set(_ path: String, _ value: String) { overrides.append("\(path)=\(value)") }

    mutating func set(_ path: String, _ time: Duration) { set(path, Quantity.print(time)) }

    mutating func set(_ path: String, among values: String...) { set(path, values[random.below(values.count)]) }

    /// Adds a section. A value is quoted unless it is a number, a list or a table.
    mutating func add(_ section: String, _ keys: [(String, String)]) {
        sections += "\n[[\(section)]]\n"
        for (key, value) in keys {
            let isBare = value.hasPrefix("[") || value.hasPrefix("{") || value == "true" || Int(value) != nil && key != "bits"
            sections += "\(key) = \(isBare ? value : "\"\(value)\"")\n"
        }
    }

    mutating func workload(_ kind: String, _ keys: (String, String)...) { add("workload", [("kind", kind)] + keys) }

    /// A random time at which a fault may start.
    mutating func moment() -> Duration {
        .milliseconds(random.duration(in: windows[random.below(windows.count)]).milliseconds)
    }

    /// A moment that is not before the last window of faults.
    mutating func lateMoment() -> Duration { max(moment(), windows[windows.count - 1].lowerBound) }

    mutating func length(from shortest: Duration = shortestFault, upTo longest: Duration) -> Duration {
        guard isStretched else { return .milliseconds(random.duration(in: shortest...longest).milliseconds) }
        return .milliseconds(random.logUniform(Int(shortest.milliseconds)...Int(longest.milliseconds)))
    }

    /// Adds a fault that fires once. It selects one random node unless `keys` says otherwise, and never destroys the only copy of a write.
    mutating func fault(_ kind: String, at time: Duration? = nil, _ keys: [(String, String)] = []) {
        guard let definition = FaultKind.named(kind) else { preconditionFailure("a feature names the unknown fault kind \(kind)") }
        var keys = keys
        func offer(_ key: String, _ value: String) { if !keys.contains(where: { $0.0 == key }) { keys.append((key, value)) } }
        if !keys.contains(where: { $0.0 == "every" }) { offer("at", Quantity.print(time ?? moment())) }
        if definition.lasts { offer("for", Quantity.print(length(upTo: longestFault))) }
        if definition.keys.contains(where: { $0.name == "select" }) { offer("select", "1 random") }
        if definition.keys.contains(where: { $0.name == "loses" }) { offer("loses", "nothing") }
        faultCount += 1
        add("fault", [("id", "\(kind)-\(faultCount)"), ("kind", kind)] + keys)
    }

    /// Adds a fault up to twice, or not at all.
    mutating func sometimes(_ kind: String, _ keys: (String, String)...) { for _ in 0..<pick(0, 1, 1, 2) { fault(kind, keys) } }

    /// Adds a command that a random node runs at this mean interval, from the warmup until the faults heal.
    mutating func repeatedly(_ kind: String, every interval: Duration, _ keys: (String, String)...) {
        let factor = isStretched ? max(1, Int(heal.milliseconds / Self.usualSpan.milliseconds)) : 1
        fault(kind, [("every", "exp(\(Quantity.print(interval * factor)))")] + keys)
    }

    /// Puts a host's files back. An application on that machine writes its own rows and takes serial keys, until the
    /// agent stops and again as soon as it runs.
    mutating func restore(_ kind: String, of node: Int, at time: Duration, _ keys: [(String, String)] = []) {
        let (select, down) = ("node:\(node)", min(length(upTo: .seconds(5)), heal - time))
        let age = isStretched ? length(from: .seconds(1), upTo: max(.seconds(1), time - .seconds(1))) : .seconds(3)
        let loses = isStretched && pick(true, false, false) ? "anything" : "nothing"
        // A host that is cut off has writes to lose.
        if loses == "anything" {
            fault("partition-one-way", at: time - .seconds(1), [("select", select), ("for", "1s")])
        }
        fault(kind, at: time, [("select", select), ("for", Quantity.print(down)), ("age", Quantity.print(age)), ("loses", loses)] + keys)
        if isStretched, !has("identities") {
            // A restart skips the keys that the host had reserved, so it takes more than those.
            for (from, to, pause) in [(time - .seconds(1), time, "20ms"), (time + down, time + down + .seconds(6), "500ms")] {
                fault("random-serial", [("select", select), ("every", pause), ("from", Quantity.print(from)), ("to", Quantity.print(to))])
            }
        }
        guard statusWriter ?? node == node else { return }
        statusWriter = node
        let rows = [("kind", "upsert"), ("table", "status"), ("at", select), ("keys", #"{ dist = "uniform", n = 4 }"#)]
        for (from, to, rate) in [(time - .seconds(2), time, 600), (time + down, time + down + .milliseconds(300), 1_200)] {
            add("workload", rows + [("rate", exactly(perMinute: rate)), ("from", Quantity.print(from)), ("to", Quantity.print(to))])
        }
    }
}

extension Random {
    /// Each doubling within the range is about equally likely.
    mutating func logUniform(_ range: ClosedRange<Int>) -> Int {
        while true {
            let number = range.lowerBound + below(range.count)
            if below(number) < range.lowerBound { return number }
        }
    }
}
