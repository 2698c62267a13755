import PatinaProtocol

/// Changes the containers of some hosts, or disturbs their container engines.
package struct ContainerAction: FaultAction {
    package enum Step: String, CaseIterable, Sendable {
        case start, stop, crash, remove, unhealthy, reload
        case slowStop = "slow-stop"
    }

    package enum Failure: String, CaseIterable, Sendable {
        /// The API is down, and the containers keep running.
        case outage
        /// The containers stop with the engine, and start again with other ports.
        case restart
        case lostEvents = "lost-events"
    }

    package enum Change: Sendable {
        case step(Step)
        case random(seed: UInt64)
        case failure(Failure)
    }

    package let change: Change
    package let nodes: [Int]
    package var services: [String] = []
    package var hasProbe = false
}

extension FaultKind {
    private static let noEngine = "a live run has no container engine"

    package static let containers: [FaultKind] = [
        FaultKind(
            "container", "the nodes' containers change, also while their agents are down",
            keys: [
                .select, FaultKey("names", .statements, .statements(["app"]), "the containers, whose services are named container-NAME"),
                FaultKey(
                    "as", .word(ContainerAction.Step.allCases.map(\.rawValue) + ["random"]), .word("start"),
                    "start, stop, slow-stop (5m), crash, remove, unhealthy, reload (a harmless signal), or random for one container"),
                FaultKey("check", .word(["none", "tcp"]), .word("none"), "none or tcp, at the first start"),
            ], lasts: false, engines: [.sim], notLive: noEngine
        ) { planning in
            let step = ContainerAction.Step(rawValue: planning.word("as"))
            let change = step.map(ContainerAction.Change.step) ?? .random(seed: planning.random.next())
            // The prefix keeps them apart from the services that clients register.
            let (nodes, services) = (planning.nodes(), planning.names("names").map { "container-\($0)" })
            return planning.whole(
                ContainerAction(change: change, nodes: nodes, services: services, hasProbe: planning.word("check") == "tcp"))
        },
        FaultKind(
            "engine-failure", "the nodes' container engines fail",
            keys: [
                .select,
                FaultKey(
                    "as", .word(ContainerAction.Failure.allCases.map(\.rawValue)), .word("outage"),
                    "an outage of the API, a restart with all containers, or lost-events"),
            ], lasts: true, engines: [.sim], notLive: noEngine
        ) { planning in
            let (failure, nodes) = (ContainerAction.Failure(rawValue: planning.word("as")) ?? .outage, planning.nodes())
            return planning.whole(ContainerAction(change: .failure(failure), nodes: nodes))
        },
    ]
}
