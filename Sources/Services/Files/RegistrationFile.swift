import PatinaIO

/// The file beside a database in which a host keeps its own service registrations.
package struct RegistrationFile {
    /// Selects the services that are registered at any host.
    package static let registeredRows = "SELECT 1 FROM consul_services WHERE source = 'patina'"

    package let path: String

    package init(database: String) { path = database + "-services" }

    /// The registrations, and the times of their checks.
    package var files: ServiceRegistry.Files { .init(definitions: AgentFile(path), times: AgentFile(path + "-times")) }

    package var exists: Bool { Files.exists(path) }

    /// Whether the file has any registrations. False if it cannot be read.
    package var hasRegistrations: Bool { ServiceRegistry.hasRegistrations(in: AgentFile(path)) }
}
