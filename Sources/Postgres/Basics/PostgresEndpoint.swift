import PatinaAccess
import PatinaCore
import PatinaTracing
import PatinaWeb

/// The SQL that a session speaks. Transaction control and the other session commands are PostgreSQL's in both.
package enum SQLDialect: String, CaseIterable, Sendable {
    case postgres, sqlite
}

/// The settings of one listener of a `PostgresServer`.
package struct PostgresEndpoint: Sendable {
    package static let defaultConnections = 100

    package var address: Address
    package var dialect = SQLDialect.postgres
    package var isReadOnly = false
    /// The database names that clients may ask for; empty for any.
    package var databases: [String] = []
    package var maximumConnections = defaultConnections
    /// How long other writes wait in total for the idle client of a transaction before the transaction is rolled back.
    package var leaseTimeout = Duration.seconds(5)
    /// Clients need no password if both of these are nil.
    package var sharedToken: String?
    package var namedTokens: (any TokenSource)?
    /// Nil if the listener does not offer TLS.
    package var identity: ServerIdentity?
    package var requiresTLS = false
    /// Nil if tracing is off.
    package var tracer: Tracer?

    package init(address: Address) { self.address = address }
}
