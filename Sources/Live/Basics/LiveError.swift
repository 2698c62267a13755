/// Why a live run could not start or was aborted, as a message for the user.
public struct LiveError: Error, Hashable, Sendable, CustomStringConvertible {
    public let description: String

    package init(_ description: String) { self.description = description }
}
