/// The name that a client gives a transaction, so that it may send it again when it does not know whether it was committed.
public struct RequestKey: Hashable, Sendable {
    /// Bytes of a key, at most.
    public static let byteLimit = 255

    public let text: String
    /// The name of the token whose key it is: each has keys of its own.
    var owner: String?

    /// Nil for an empty text, and for one over `byteLimit`.
    public init?(_ text: String) {
        guard !text.isEmpty, text.utf8.count <= Self.byteLimit else { return nil }
        self.text = text
    }

    /// Those of tokens are blobs, which equal no text.
    func bind(_ index: Int32, of statement: PreparedStatement) throws(StoreError) {
        guard let owner else { return try statement.bind(index, text: text) }
        try statement.bind(index, blob: Array("\(owner.utf8.count):\(owner)\(text)".utf8))
    }
}
