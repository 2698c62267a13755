/// An idempotency key. A client attaches it to a transaction, so that it can retry safely when it does not know whether the commit
/// happened.
public struct RequestKey: Hashable, Sendable {
    /// The maximum length of a key, in bytes.
    public static let byteLimit = 255

    public let text: String
    /// The name of the token that used the key. Each token has its own namespace.
    var owner: String?

    /// Nil for an empty text, and for one over `byteLimit`.
    public init?(_ text: String) {
        guard !text.isEmpty, text.utf8.count <= Self.byteLimit else { return nil }
        self.text = text
    }

    /// Keys with an owner are stored as blobs, which never equal a text.
    func bind(_ index: Int32, of statement: PreparedStatement) throws(StoreError) {
        guard let owner else { return try statement.bind(index, text: text) }
        try statement.bind(index, blob: Array("\(owner.utf8.count):\(owner)\(text)".utf8))
    }
}
