import PatinaCore

/// Which containers are registered, and at which addresses.
package struct ContainerSettings: Hashable, Sendable {
    /// Containers need no label to be registered.
    package var registersAll = false
    /// The network whose container addresses all hosts can reach.
    package var network: String?
    /// How long the last known state of a container outlives the agent.
    package var criticalAfter = Duration.seconds(30)
    /// Where this host probes its published ports. It has the IP version of the host's address in the catalog.
    package var hostAddress = Address(ipv4: 0x7F00_0001, port: 0)
    /// The IPv4 addresses that the configuration gives this host. They do not count as those of a default bridge.
    package var ownAddresses: [UInt32] = []

    package init() {}
}

/// The state of container registration, for the host's status and metrics.
package struct ContainerStatus: Sendable {
    /// Nil before the first attempt to list the containers has ended.
    package var isEngineUp: Bool?
    package var events = 0
    package var errors = 0
    package var services = 0
    /// The containers that could not be read or registered.
    package var failedContainers = 0
}
