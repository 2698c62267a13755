import PatinaJSON
import PatinaProtocol
import PatinaSimMeasures
import PatinaStore

/// Changes the services of some hosts, or their backends.
package struct ServiceAction: FaultAction {
    package typealias Check = ServiceCheck

    package enum Change: Sendable {
        case register(Check)
        case deregister
        /// Maintenance mode, while the fault lasts.
        case drain
        /// The backends fail while the fault lasts.
        case fail(hangs: Bool)
        /// One of the others, for one of the services. It depends on the host's state at the time, so only its seed is planned.
        case random(seed: UInt64)
    }

    package let change: Change
    package let nodes: [Int]
    package let services: [String]
}

extension ServiceAction.Check {
    /// The definition of an instance with this check, in Consul's format.
    package func definition(of service: String, probing backend: String) -> JSONValue {
        let probe: JSONValue =
            switch self {
            case .none: .null
            case .ttl: .members(("TTL", .string("3s")))
            case .tcp:
                .members(
                    ("TCP", .string(backend)), ("Interval", .string("1s")), ("Timeout", .string("1s")),
                    ("FailuresBeforeCritical", .integer(2)))
            }
        return .members(("Name", .string(service)), ("Port", .integer(80)), ("Check", probe))
    }
}

extension FaultKind {
    /// The fault kinds that need the service registry of an agent.
    package static let services: [FaultKind] = [
        service(
            "register", "each of the nodes registers an instance of each service",
            keys: [FaultKey("check", .word(ServiceAction.Check.allCases.map(\.rawValue)), .word("tcp"), "its health check")]
        ) { .register(ServiceAction.Check(rawValue: $0.word("check")) ?? .tcp) },
        service("deregister", "the nodes deregister their instances") { _ in .deregister },
        service("drain", "the instances are in maintenance mode", lasts: true) { _ in .drain },
        service(
            "backend-failure", "the instances fail their health checks",
            keys: [FaultKey("as", .word(["refusal", "hang"]), .word("refusal"), "whether a probe fails at once, or by its timeout")],
            lasts: true
        ) { .fail(hangs: $0.word("as") == "hang") },
        service(
            "random-service", "each of the nodes registers, drains or deregisters one of the services, or its backend fails or recovers"
        ) {
            .random(seed: $0.random.next())
        },
    ]

    private static func service(
        _ name: String, _ summary: String, keys: [FaultKey] = [], lasts: Bool = false,
        _ change: @escaping @Sendable (inout FaultPlanning) -> ServiceAction.Change
    ) -> FaultKind {
        let services = FaultKey("services", .statements, .statements(["web"]), "the names of the services")
        return FaultKind(name, summary, keys: [.select, services] + keys, lasts: lasts, engines: [.sim, .live]) { planning in
            let (change, nodes) = (change(&planning), planning.nodes())
            return planning.whole(ServiceAction(change: change, nodes: nodes, services: planning.names("services")))
        }
    }
}

extension Scenario {
    /// True if the hosts run a service registry and a catalog, because a fault, a workload or some SQL needs them.
    package var runsServices: Bool {
        guard node.machine.isAgent else { return false }
        return faults.contains { fault in (FaultKind.services + FaultKind.containers).contains { $0.name == fault.kind } }
            || queriesBuiltInTables
            || !workloadServices.isEmpty
    }

    /// The services that workloads register.
    package var workloadServices: [String] { workloads.flatMap { $0.requests?.services ?? [] } }

    /// True if the scenario uses a feature that implies an agent's defaults.
    package var needsAgents: Bool {
        origin != nil || workloads.contains { $0.requests != nil || $0.own?.begin != nil } || queriesBuiltInTables
            || sharesSchema && checks.contains { if case .metric(ReportMetrics.unseenWrites, _, _) = $0 { true } else { false } }
    }

    /// The built-in tables that exist from the start, because some SQL may name them.
    package func builtInTables(beside schema: [SchemaFile]) -> [SchemaFile] {
        let declared = schema.flatMap(\.tableNames).map { $0.lowercased() }
        return queriesBuiltInTables ? AgentTables.ofConsul.filter { !$0.tableNames.contains(where: declared.contains) } : []
    }

    /// True if a rule or a workload names the catalog, or one of Consul's tables that the schema does not declare.
    private var queriesBuiltInTables: Bool {
        let own = workloads.compactMap(\.own).flatMap { ($0.statements + [$0.read].compactMap(\.self)).map(\.sql) }
        let texts = rules.flatMap { [$0.query, $0.each ?? ""] } + own
        guard !texts.isEmpty else { return false }
        let declared = (schema + faults.flatMap(\.schemaFiles)).flatMap(\.tableNames).map { $0.lowercased() }
        let names = (["__patina_services"] + AgentTables.ofConsul.flatMap(\.tableNames)).filter { !declared.contains($0) }
        return texts.contains { SQLAnalysis($0).names.contains(where: names.contains) }
    }
}
