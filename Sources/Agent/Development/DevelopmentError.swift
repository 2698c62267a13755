/// Something that a development cluster could not do, as a sentence for its user.
public struct DevelopmentError: Error, CustomStringConvertible, Sendable {
    public let description: String

    init(_ description: String) { self.description = description }
}
