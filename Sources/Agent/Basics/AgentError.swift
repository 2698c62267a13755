import PatinaStore

/// Why an agent did not start, or had to end. Each description is one line that names the key, the place and the cause; that of refused
/// schema files has a line for each fault, and the statements that are accepted instead.
public enum AgentError: Error, Hashable, Sendable, CustomStringConvertible {
    /// An address or socket path cannot be listened on.
    case cannotListen(key: String, address: String, reason: String)
    /// The database cannot be opened, or is none.
    case database(path: String, reason: String)
    /// A schema file cannot be applied.
    case schema(reason: String)
    /// A schema file or directory cannot be read. `line` is nil when the error concerns the whole file.
    case unreadableSchema(path: String, line: Int? = nil, reason: String)
    /// What the configuration says does not work, although each value is of the right form.
    case configuration(key: String, reason: String)
    /// The storage broke while the agent ran (disk full, I/O error, corruption).
    case storageFailed(path: String, reason: String)
    /// Another process runs with this database's actor ID. The agent must restart to take a new one.
    case identityTaken(path: String)
    /// The agent did not end in time and was cut short.
    case shutdownTimedOut

    /// True when another process has the database's identity, and keeps it. Started again, the agent has a new one.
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
        case .shutdownTimedOut: "the agent did not end within 5 seconds and was cut short"
        }
    }
}
