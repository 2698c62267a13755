/// A startup failure of the runtime that comes from neither the store nor the transport.
public enum RuntimeError: Error, Hashable, Sendable, CustomStringConvertible {
    /// A bootstrap entry is invalid.
    case bootstrap(entry: String, reason: String)
    /// A configuration value is out of range.
    case configuration(String)
    /// The event log cannot be written to this directory.
    case recording(directory: String, reason: String)

    public var description: String {
        switch self {
        case .bootstrap(let entry, let reason): "bootstrap entry \"\(entry)\": \(reason)"
        case .configuration(let reason): reason
        case .recording(let directory, let reason): "cannot record to \(directory): \(reason)"
        }
    }
}
