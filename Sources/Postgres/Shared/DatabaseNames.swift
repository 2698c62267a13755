import PatinaCore
import PatinaLogging
import PatinaPostgresTypes
import Synchronization

/// The names that clients have used on listeners that accept any. A client with a second name probably expects separate data, such as a
/// test database that it may empty.
final class DatabaseNames: Sendable {
    /// Further names still warn the client, but are not logged.
    private static let loggedLimit = 16

    private let used = Mutex<[String]>([])

    /// Returns the warning for the client, unless this is the first name since the agent started.
    func note(_ name: String, logger: Logger) -> PostgresError? {
        let (first, isNew) = used.withLock { used in
            let isNew = used.count <= Self.loggedLimit && !used.containsBytewise(name)
            if isNew { used.append(name) }
            return (used[0], isNew)
        }
        guard name !== first else { return nil }
        if isNew {
            logger.warning(
                "PostgreSQL clients use several database names, which all lead to the same data: set api.pg.databases",
                metadata: ["first": "\(first)", "name": "\(name)"])
        }
        var warning = PostgresError(
            "01000", "database \"\(name)\" has the same data as database \"\(first)\"",
            hint: "A cluster has one database. Run tests against a separate agent, and set api.pg.databases to refuse other names.")
        warning.severity = "WARNING"
        return warning
    }
}
