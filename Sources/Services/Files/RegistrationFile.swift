import PatinaIO

/// The file beside a database in which a host keeps its own service registrations.
package struct RegistrationFile {
    /// Selects the services that are registered at any host.
    package static let registeredRows = "SELECT 1 FROM \(CatalogueTable.services.rawValue) WHERE source = 'patina'"

    package let path: String

    package init(database: String) { path = database + "-services" }

    package var exists: Bool { Files.exists(path) }

    /// Whether the file has any registrations. False if it cannot be read.
    package var hasRegistrations: Bool { (try? ServiceJournal(path: path).load())?.isEmpty == false }
}
