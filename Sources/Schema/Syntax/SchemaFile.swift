/// The SQL text of a schema file, and its path for error messages.
public struct SchemaFile: Hashable, Sendable {
    public var path: String
    public var text: String

    public init(path: String, text: String) {
        self.path = path
        self.text = text
    }
}
