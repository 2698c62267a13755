import PatinaStore

/// Why an agent failed to start or had to exit. Each description is one line with the configuration key, the location and the cause. For
/// rejected schema files there is a line per error, with the statements to use instead.
public enum AgentError: Error, Hashable, Sendable, CustomStringConvertible {
    /// An address or socket path cannot be listened on.
    case cannotListen(key: String, address: String, reason: String)
    /// The database cannot be opened, or the file is not a database.
    case database(path: String, reason: String)
    /// A schema file cannot be read or applied.
    case schema(reason: String)
    /// A setting is well-formed but does not work.
    case configuration(key: String, reason: String)
    /// The storage failed at run time, for example with an I/O error or corruption.
    case storageFailed(path: String, reason: String)
    /// The shutdown exceeded its time limit.
    case shutdownTimedOut

    /// True if another process keeps this database's identity. The agent gets a new one when it restarts.
    public var asksForRestart: Bool {
        if case .storageFailed(_, let reason) = self { reason == StoreError.identityTaken.description } else { false }
    }

    public var description: String {
        switch self {
        case .cannotListen(let key, let address, let reason): "\(key): cannot listen on \(address): \(reason)"
        case .database(let path, let reason): "db.path: cannot open the database \(path): \(reason)"
        case .schema(let reason): "db.schema_paths: \(reason)"
        case .configuration(let key, let reason): "\(key): \(reason)"
        case .storageFailed(let path, let reason): "the database \(path) failed: \(reason)"
        case .shutdownTimedOut: "the shutdown did not finish within 5 seconds and was aborted"
        }
    }
}
