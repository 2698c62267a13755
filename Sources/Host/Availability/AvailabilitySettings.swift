/// The settings of readiness and of isolation, from an agent's `[gossip]` section.
package struct AvailabilitySettings: Hashable, Sendable {
    /// How long a host may be without a peer at its start before that is a problem.
    package static let aloneTimeout = Duration.seconds(10)

    /// If false, a node is also ready after `aloneTimeout` without a peer, and does not wait for schema files.
    package var isStrict = true
    /// Members that are lost within this time count as lost at once.
    package var isolationWindow = Duration.seconds(30)
    /// How long the last known health is served in an isolation.
    package var lastKnownTime = Duration.seconds(300)
    /// How long it then returns errors, before it accepts the loss.
    package var errorTime = Duration.seconds(300)
    /// How long the instances of a stopped agent stay healthy. Zero means the default, and that this host leaves whenever it stops.
    package var restartTime = Duration.seconds(15)
    /// The longest time for which a starting node delays writes while it catches up.
    package var writeDelay = Duration.seconds(20)

    package init() {}
}
