/// Why a runtime did not start, when neither the store nor the transport says it better.
public enum RuntimeError: Error, Hashable, Sendable, CustomStringConvertible {
    /// A bootstrap entry cannot be understood.
    case bootstrap(entry: String, reason: String)
    /// A value of the configuration is out of its bounds.
    case configuration(String)
    /// What the node does cannot be recorded there.
    case recording(directory: String, reason: String)

    public var description: String {
        switch self {
        case .bootstrap(let entry, let reason): "bootstrap entry \"\(entry)\": \(reason)"
        case .configuration(let reason): reason
        case .recording(let directory, let reason): "cannot record to \(directory): \(reason)"
        }
    }
}
