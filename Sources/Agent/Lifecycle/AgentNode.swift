import PatinaAccess
import PatinaProtocol
import PatinaRuntime
import PatinaStore
import PatinaTracing

/// Everything that the agent's components need of a node, and the lifecycle operations that only the agent uses. `NodeRuntime` implements
/// it; tests use a stand-in.
protocol AgentNode: NodeAccess, SessionSQLProvider, SchemaAccess, SurveyAccess, EnrollmentNode, ControllerHosting {
    var gossipAddress: Address { get }
    /// Nil when crashes are not recorded.
    var quarantine: Quarantine? { get }
    var past: DatabasePast { get }
    /// Nil if tracing is off.
    var tracer: Tracer? { get }

    /// Returns after a round trip through the node's loop.
    func ping() async

    /// Advertises `external`, or else one of the machine's addresses. Returns the new address, or nil if it has not changed.
    func advertise(_ external: Address?) async -> Address?

    /// Sets the work that must run each time the node catches up, before it counts as synced and ready.
    func prepare(with work: @escaping @Sendable () async -> Void)

    /// Adds a source of health problems to the node's own.
    func addHealthCheck(_ symptoms: @escaping @Sendable () -> [Symptom])

    /// Sets the source of the table `__patina_services`, or releases it.
    func show(services: (any ServiceInstanceSource)?)

    /// Runs the subscribed queries of `__patina_services` again.
    func servicesChanged()

    /// Passes on the state of this host's health checks, for its peers and its own catalog.
    func report(_ checks: OwnChecks)

    /// Waits for a fatal storage error. Returns nil if the node is shut down or the task is cancelled first.
    func untilFatal() async -> StoreError?

    /// Starts the shutdown period, of which closing the listeners takes the first part.
    func expectShutdown()

    /// Finishes accepted transactions, hands them over, leaves the cluster and closes everything. A second call waits for the first.
    func shutdown() async

    /// After the shutdown: why the node's writes may not have reached a permanent member. Nil if they have.
    var handoverProblem: String? { get }
}

extension AgentNode {
    var quarantine: Quarantine? { nil }
    var past: DatabasePast { DatabasePast() }
    var tracer: Tracer? { nil }
    var handoverProblem: String? { nil }
    func addController(_ make: @escaping @Sendable () -> any Controller) async -> Bool { false }
    func reviewControllers() {}
    func ping() async {}
    func expectShutdown() {}
    func show(services: (any ServiceInstanceSource)?) {}
    func servicesChanged() {}
    func report(_ checks: OwnChecks) {}
    func advertise(_ external: Address?) async -> Address? { nil }
    func prepare(with work: @escaping @Sendable () async -> Void) {}
    func addHealthCheck(_ symptoms: @escaping @Sendable () -> [Symptom]) {}
}

extension NodeRuntime: AgentNode {}
