/// A failure of a development cluster, with a message for the user.
public struct DevelopmentError: Error, CustomStringConvertible, Sendable {
    public let description: String

    init(_ description: String) { self.description = description }
}
