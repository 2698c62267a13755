import PatinaHost

/// A node that runs the controllers of the agent's optional components.
protocol ControllerHosting: Sendable {
    /// Returns false if the node runs no controllers, or has stopped.
    func addController(_ make: @escaping @Sendable () -> any Controller) async -> Bool

    /// Makes the controllers look at everything again.
    func reviewControllers()
}
