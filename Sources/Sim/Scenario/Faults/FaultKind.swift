import PatinaProtocol

/// Defines a kind of fault: its name in scenarios, its specific keys, and how it is planned.
///
/// To add a kind, add an entry to one of the lists in `all`, and a `FaultAction`. Parsing, the canonical form, error messages and
/// `patina sim faults` are derived from the entry. If users need the kind, copy its row to `docs/reference/scenarios.md`.
public struct FaultKind: Sendable {
    public let name: String
    /// A one-line description.
    public let summary: String
    public let keys: [FaultKey]
    /// False for an instantaneous fault, which has no `for` key.
    public let lasts: Bool
    /// The engines that support it.
    public let engines: [Engine]
    /// Why live runs do not support it, as a clause; nil if they do.
    public let notLive: String?
    /// Plans one firing. All random choices are made here, before the run starts.
    package let plan: @Sendable (inout FaultPlanning) -> [TimedAction]

    /// The simulator, or a live run on real agents.
    public enum Engine: String, Hashable, Sendable, CaseIterable { case sim, live }

    package init(
        _ name: String, _ summary: String, keys: [FaultKey], lasts: Bool = true, engines: [Engine] = [.sim],
        notLive: String? = nil, plan: @escaping @Sendable (inout FaultPlanning) -> [TimedAction]
    ) {
        self.name = name
        self.summary = summary
        self.keys = keys
        self.lasts = lasts
        self.engines = engines
        self.notLive = notLive
        self.plan = plan
    }

    /// All kinds, in the order of the documentation.
    public static let all: [FaultKind] =
        partitions + links + processes + upgrades + disks + clocks + schemas + migrations + operators + removals + clients + agents

    /// The kind of that name; nil when there is none.
    public static func named(_ name: String) -> FaultKind? { all.first { $0.name == name } }

    /// The default value of a key.
    package func fallback(_ key: String) -> FaultValue? { keys.first { $0.name == key }?.fallback }
}

/// Describes one key of a `FaultKind`: its name, type, default and documentation.
public struct FaultKey: Sendable {
    public let name: String
    public let form: Form
    /// The default, or nil if the key is required.
    public let fallback: FaultValue?
    public let summary: String

    /// The type of the value.
    public enum Form: Hashable, Sendable {
        case selector
        /// Lists of selectors, 2 to 16 of them.
        case sides
        case word([String])
        case share
        case duration
        case durations
        case count(ClosedRange<Int>)
        case bytes(ClosedRange<Int>)
        case bandwidth
        /// A non-empty list of SQL statements or names.
        case statements
        /// Millionths, written as `50ppm`.
        case partsPerMillion
    }

    package init(_ name: String, _ form: Form, _ fallback: FaultValue? = nil, _ summary: String) {
        self.name = name
        self.form = form
        self.fallback = fallback
        self.summary = summary
    }

    package static let select = FaultKey("select", .selector, nil, "the nodes")
}

extension Scenario {
    /// True if hosts have simulated disks instead of in-memory databases, because of a disk fault or a key of `[node]`.
    package var hasDisks: Bool {
        node.machine.hasDisk || node.machine.isAgent || node.machine.interactiveShare > 0
            || faults.contains { fault in FaultKind.disks.contains { $0.name == fault.kind } }
    }

    /// True if the run could observe the table `__patina_members`, or the disk writes that maintain it.
    package var showsMembers: Bool {
        let texts = workloads.compactMap(\.query) + (schema + faults.flatMap(\.schemaFiles)).map(\.text)
        return hasDisks || hasCustomSQL || texts.contains { $0.lowercased().contains("__patina_members") }
    }
}
