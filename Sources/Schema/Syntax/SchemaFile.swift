import PatinaCore

/// The SQL text of a schema file, and its path for error messages.
public struct SchemaFile: Hashable, Sendable {
    public var path: String
    public var text: String

    public init(path: String, text: String) {
        self.path = path
        self.text = text
    }

    /// Files are equal only if their bytes are.
    public static func == (left: SchemaFile, right: SchemaFile) -> Bool { left.path === right.path && left.text === right.text }
}
