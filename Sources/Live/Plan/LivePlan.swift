import PatinaProtocol
import PatinaSim
import PatinaStore

/// The schedule of a live run, computed in advance. The simulator derives the same faults and workload from the same scenario and seed.
struct LivePlan: Sendable {
    let scenario: Scenario
    let seed: UInt64
    let faults: FaultPlan
    let network: NetworkTimeline
    let processes: [ProcessStep]
    let commands: [CommandStep]
    let workload: [DueTransaction]
    let subscribers: [Subscriber]
    /// The bootstrap peers of each agent.
    let contacts: [[Int]]
    /// For each agent how far its wall clock is off when it starts, and how many microseconds it gains in a second.
    let skews: [Duration]
    let drifts: [Int]
    /// Each agent's settings from `[node]` and `[[node.where]]`.
    let settings: [NodeSettings]

    /// A transaction and when it is due.
    struct DueTransaction: Sendable {
        let at: Instant
        let transaction: PlannedTransaction
    }

    enum Bounds {
        /// The maximum number of transactions, all of which are planned in advance.
        static let transactions = 1_000_000
        /// How long a run may take.
        static let duration: Duration = .seconds(3_600)
    }

    var nodes: Int { scenario.topology.nodes }

    /// A real agent gets a table with a serial key only through DDL.
    var sharesSchema: Bool { scenario.sharesSchema || scenario.faults.contains { $0.kind == "random-serial" } }

    /// The built-in tables that a write must create at each agent. Schema files cannot do that with a shared schema, because an agent
    /// ignores them once it has received the schema, which omits these tables.
    var tablesCreatedByWrite: [String] { sharesSchema ? scenario.builtInTables(beside: scenario.schema).flatMap(\.tableNames) : [] }

    /// An agent's schema files, which otherwise include the built-in tables.
    func files(of schema: [SchemaFile]) -> [SchemaFile] { sharesSchema ? schema : schema + scenario.builtInTables(beside: schema) }

    /// The agents whose certificates expire at some time.
    var expiring: Set<Int> {
        processes.reduce(into: []) { result, step in
            if case .expireCertificates(let nodes) = step.kind { result.formUnion(nodes) }
        }
    }

    /// - Throws: `LiveError` if the scenario uses a feature that live runs do not support.
    init(_ scenario: Scenario, seed: UInt64) throws(LiveError) {
        let root = Random(seed: seed)
        self.scenario = scenario
        self.seed = seed
        try Self.validateScenario(scenario)
        faults = FaultPlan(scenario: scenario, random: root.fork("faults"))
        network = NetworkTimeline(faults)
        let load = WorkloadPlan(scenario: scenario, faults: faults, random: root.fork("workload"))
        let planned = try Self.transactions(of: load, scenario)
        subscribers = load.subscribers
        processes = try ProcessStep.all(of: faults, planned, scenario)
        commands = CommandStep.all(of: faults)
        workload = planned.filter { $0.transaction.schema == nil }
        var contacts: [[Int]] = []
        var skews: [Duration] = []
        var drifts: [Int] = []
        // Make the same random choices as the simulator's hosts, in the same order.
        let random = root.fork("host")
        settings = scenario.nodeSettings(random.fork("where"))
        for index in 0..<scenario.topology.nodes {
            let own = random.fork("host", UInt64(index))
            var choices = own.fork("choices")
            let machine = settings[index].machine
            try Self.validateMachine(settings[index], of: index, scenario)
            let limit = machine.clockSkew
            var drift = own.fork("drift")
            drifts.append(machine.clockDrift > 0 ? drift.below(2 * machine.clockDrift + 1) - machine.clockDrift : 0)
            skews.append(limit > .zero ? choices.duration(in: .zero...(limit * 2)) - limit : .zero)
            contacts.append(scenario.topology.contacts(of: index, using: &choices))
        }
        self.contacts = contacts
        self.skews = skews
        self.drifts = drifts
    }

    /// A network model that makes the same random choices as the simulator's.
    func makeNetwork() -> Network {
        Network(scenario: scenario, random: Random(seed: seed).fork("link"), nodeLinks: NodeLinks(scenario: scenario, settings: settings))
    }

    private static func validateScenario(_ scenario: Scenario) throws(LiveError) {
        let file = scenario.file
        guard scenario.topology.nodes <= LoopbackPlan.agentsMaximum else {
            throw LiveError(
                "\(file): a live run supports at most \(LoopbackPlan.agentsMaximum) agents, not \(scenario.topology.nodes); try --nodes 16")
        }
        guard scenario.duration <= Bounds.duration else {
            throw LiveError("\(file): a live run takes real time and is limited to an hour; try --set run.duration=60s")
        }
        guard !scenario.hasChaos else {
            throw LiveError("\(file): live runs do not support [chaos], because real agents have no chaos points; remove the section")
        }
        guard !scenario.sharesVersions, !scenario.topology.join.isFormed else {
            throw LiveError("\(file): real_stores, preloaded and via = \"formed\" work only in the simulator; remove them")
        }
        let changesFiles = scenario.faults.contains { !$0.schemaFiles.isEmpty } || scenario.workloads.contains { $0.kind == .schemaGrowth }
        if changesFiles, scenario.faults.contains(where: { $0.kind == "random-serial" }) {
            throw LiveError("\(file): random-serial needs the shared schema in a live run, which ignores new schema files; remove either")
        }
        if let fault = scenario.faults.first(where: { $0.values["revoke"] == .word("no") }) {
            throw LiveError("\(file): the agents of a live run use mTLS; remove revoke = \"no\" from fault \"\(fault.id)\"")
        }
        if let fault = scenario.faults.first(where: { $0.values["loses"] == .word("nothing") }) {
            throw LiveError(
                "\(file): live runs do not support loses = \"nothing\" in fault \"\(fault.id)\", because they cannot see what other agents "
                    + "have; remove it")
        }
        if scenario.node.certificateSeconds != nil, scenario.faults.contains(where: { $0.kind == "certificate-expiry" }) {
            throw LiveError(
                "\(file): live runs cannot combine certificate-expiry with ca.lifetime, because the agents would renew their certificates "
                    + "at once; stop the signers for longer than the lifetime instead")
        }
        for fault in scenario.faults {
            guard let kind = FaultKind.named(fault.kind), let reason = kind.notLive else { continue }
            let able = FaultKind.all.filter { $0.engines.contains(.live) }.map(\.name).joined(separator: ", ")
            throw LiveError(
                "\(file): live runs cannot inject \(fault.kind) (fault \"\(fault.id)\"): \(reason). Supported kinds: \(able)")
        }
    }

    /// Agents support every protocol setting, but only those machine settings that can be applied to a real machine.
    private static func validateMachine(_ settings: NodeSettings, of node: Int, _ scenario: Scenario) throws(LiveError) {
        let (machine, usual) = (settings.machine, NodeSettings())
        let key: (name: String, reason: String)? =
            if machine.hasDisk {
                ("disk.simulated", DiskFault.needsOwnDisk)
            } else if machine.tombstones != .zero || machine.maintenance != MaintenanceConfiguration() {
                ("disk.tombstone_retention or disk.maintenance_interval", "agents configure it in hours, which is too long for a run")
            } else if settings.keyRetention != usual.keyRetention {
                ("db.key_retention", "agents have no such configuration key")
            } else if settings.availability.restartTime != usual.availability.restartTime {
                ("availability.restart_time", "agents have no such configuration key")
            } else if settings.availability.writeDelay != usual.availability.writeDelay {
                ("availability.write_delay", "agents have no such configuration key")
            } else if settings.recoveryTime != usual.recoveryTime || settings.acceptsLimits || settings.acceptsKnownFaults {
                ("checks", "only the simulator has these checks")
            } else if machine.mutant != nil {
                ("mutant", "real agents have no injected bugs")
            } else if machine.connectTimeout != usual.machine.connectTimeout {
                ("transport.connect_timeout", "agents have no such configuration key")
            } else {
                nil
            }
        if let key {
            throw LiveError(
                "\(scenario.file): live runs cannot apply \(key.name) from [node] or [[node.where]] to node:\(node): "
                    + "\(key.reason); remove it, or override it with --set")
        }
    }

    private static func transactions(of load: WorkloadPlan, _ scenario: Scenario) throws(LiveError) -> [DueTransaction] {
        var plan = load
        var due: [DueTransaction] = []
        while true {
            // The earliest transaction, with ties going to the first source.
            var first: (source: Int, at: Instant)?
            for (index, source) in plan.sources.enumerated() {
                if let next = source.next, first.map({ next < $0.at }) ?? true { first = (index, next) }
            }
            guard let first else { return due }
            guard due.count < Bounds.transactions else {
                throw LiveError("\(scenario.file): more than \(Bounds.transactions) transactions; lower the rates or the duration")
            }
            due.append(DueTransaction(at: first.at, transaction: plan.take(source: first.source)))
        }
    }
}
