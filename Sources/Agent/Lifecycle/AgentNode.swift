import PatinaAccess
import PatinaProtocol
import PatinaRuntime
import PatinaStore

/// A backend that is also started and ended: a `NodeRuntime`, or a stand-in for it in a test.
protocol AgentNode: NodeAccess {
    var gossipAddress: Address { get }
    /// Nil when crashes are not recorded.
    var quarantine: Quarantine? { get }

    /// Returns after a round trip through the node's loop.
    func ping() async

    /// Tells other nodes a new address, if there is one: `external`, or one that this machine has. Returns it; nil when it is the old one.
    func advertise(_ external: Address?) async -> Address?

    /// Has the node tell these among its own troubles.
    func addHealthCheck(_ symptoms: @escaping @Sendable () -> [Symptom])

    /// Waits until the storage breaks; nil when the node was shut down or the task cancelled first.
    func untilFatal() async -> StoreError?

    /// Finishes what was accepted, leaves the cluster and closes everything. A second call waits for the first.
    func shutdown() async
}

extension AgentNode {
    var quarantine: Quarantine? { nil }
    func ping() async {}
    func advertise(_ external: Address?) async -> Address? { nil }
    func addHealthCheck(_ symptoms: @escaping @Sendable () -> [Symptom]) {}
}

extension NodeRuntime: AgentNode {}
