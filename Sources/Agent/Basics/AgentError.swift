import PatinaStore

/// Why an agent failed to start or had to exit. Each description is one line with the configuration key, the location and the cause. For
/// rejected schema files there is a line per error, with the statements to use instead.
public enum AgentError: Error, Hashable, Sendable, CustomStringConvertible {
    /// An address or socket path cannot be listened on.
    case cannotListen(key: String, address: String, reason: String)
    /// The database cannot be opened, or the file is not a database.
    case database(path: String, reason: String)
    /// A schema file cannot be applied.
    case schema(reason: String)
    /// A schema file or directory cannot be read. `line` is nil when the error concerns the whole file.
    case unreadableSchema(path: String, line: Int? = nil, reason: String)
    /// A setting is well-formed but does not work.
    case configuration(key: String, reason: String)
    /// The storage failed at run time, for example with an I/O error or corruption.
    case storageFailed(path: String, reason: String)
    /// Another process runs with this database's actor ID. The agent must restart to take a new one.
    case identityTaken(path: String)
    /// The shutdown exceeded its time limit.
    case shutdownTimedOut

    /// True if another process keeps this database's identity. The agent gets a new one when it restarts.
    public var asksForRestart: Bool {
        if case .identityTaken = self { true } else { false }
    }

    public var description: String {
        switch self {
        case .cannotListen(let key, let address, let reason): "\(key): cannot listen on \(address): \(reason)"
        case .database(let path, let reason): "db.path: cannot open the database \(path): \(reason)"
        case .schema(let reason): "db.schema_paths: \(reason)"
        case .unreadableSchema(let path, let line, let reason): "db.schema_paths: \(path)\(line.map { ":\($0)" } ?? ""): \(reason)"
        case .configuration(let key, let reason): "\(key): \(reason)"
        case .storageFailed(let path, let reason): "the database \(path) failed: \(reason)"
        case .identityTaken(let path): "the database \(path) failed: \(StoreError.identityTaken)"
        case .shutdownTimedOut: "the shutdown did not finish within perf.shutdown_timeout and was aborted"
        }
    }
}
