import PatinaProtocol

/// A kind of fault: what a scenario calls it, which keys it has besides those of all faults, and what it does to a run.
///
/// A new kind is one entry in one of the lists that `all` is made of, and one `FaultAction`. Reading, the canonical form, the messages
/// about mistakes, `patina sim faults --list` and the table in `docs/reference/scenarios.md` follow from the entry.
public struct FaultKind: Sendable {
    public let name: String
    /// What it does, in a few words: a line of a table.
    public let summary: String
    public let keys: [FaultKey]
    /// False: it happens at one instant, so it has no `for`.
    public let lasts: Bool
    /// What can bring it about.
    public let engines: [Engine]
    /// Why real agents cannot be made to suffer it, as the end of a sentence; nil when they can.
    public let notLive: String?
    /// Works out one occurrence. Random choices are drawn here, before the run starts.
    package let plan: @Sendable (inout FaultPlanning) -> [Strike]

    /// What runs a scenario.
    public enum Engine: String, Hashable, Sendable, CaseIterable { case sim, live }

    package init(
        _ name: String, _ summary: String, keys: [FaultKey], lasts: Bool = true, engines: [Engine] = [.sim],
        notLive: String? = nil, plan: @escaping @Sendable (inout FaultPlanning) -> [Strike]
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
    public static let all: [FaultKind] = partitions + links + processes + upgrades + disks + clocks + schemas + operators + clients

    /// The kind of that name; nil when there is none.
    public static func named(_ name: String) -> FaultKind? { all.first { $0.name == name } }

    /// The value that a fault of this kind has for a key when the scenario gives none.
    package func fallback(_ key: String) -> FaultValue? { keys.first { $0.name == key }?.fallback }
}

/// A key of a kind of fault.
public struct FaultKey: Sendable {
    public let name: String
    public let form: Form
    /// Nil: the key is required.
    public let fallback: FaultValue?
    public let summary: String

    /// What stands behind the key.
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
        /// A list of texts of SQL, statements or names, at least one.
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
    /// Each machine has a disk that can lose data, rather than a database in memory: when a fault breaks disks, or when `[node]` asks.
    package var hasDisks: Bool { node.machine.hasDisk || faults.contains { fault in FaultKind.disks.contains { $0.name == fault.kind } } }

    /// Somebody could see the table of members, `__patina_members`, or what writing it does to a disk.
    package var showsMembers: Bool {
        let texts = workloads.compactMap(\.query) + (schema + faults.flatMap(\.schemaFiles)).map(\.text)
        return hasDisks || hasOwnSQL || texts.contains { $0.lowercased().contains("__patina_members") }
    }
}
