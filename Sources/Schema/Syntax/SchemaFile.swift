/// A schema file: SQL text and the path that errors name.
public struct SchemaFile: Hashable, Sendable {
    public var path: String
    public var text: String

    public init(path: String, text: String) {
        self.path = path
        self.text = text
    }
}
