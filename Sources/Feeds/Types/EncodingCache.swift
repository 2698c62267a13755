import Synchronization

/// Caches the wire encodings of a batch of changes, so that each is computed once for all subscribers.
public final class EncodingCache: Sendable {
    /// A wire format for changes.
    public enum Form: Sendable { case lines, serverSentEvents }

    private let made = Mutex<(lines: [UInt8]?, events: [UInt8]?)>((nil, nil))

    /// - Parameter make: called only if this form is not cached yet.
    public func bytes(as form: Form, _ make: () -> [UInt8]) -> [UInt8] {
        made.withLock { made in
            switch form {
            case .lines:
                if let known = made.lines { return known }
                let bytes = make()
                made.lines = bytes
                return bytes
            case .serverSentEvents:
                if let known = made.events { return known }
                let bytes = make()
                made.events = bytes
                return bytes
            }
        }
    }
}
