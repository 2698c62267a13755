/// An HTTP header. The server itself sets `connection`, `content-length`, `content-type` and `transfer-encoding`.
public struct HeaderField: Hashable, Sendable {
    /// The header's name in lower case.
    public var name: String
    /// Line breaks would end the header, so they are sent as spaces.
    public var value: String

    public init(_ name: String, _ value: String) {
        self.name = name
        self.value = value
    }
}

/// The status and headers of a response.
public struct ResponseHead: Sendable {
    /// The status code, from 200 to 999.
    public var status: Int
    public var contentType: StaticString?
    public var fields: [HeaderField]
    /// Set for a stream that may be idle for a long time.
    public var keepAlive: KeepAlive?

    public init(status: Int, contentType: StaticString? = nil, fields: [HeaderField] = [], keepAlive: KeepAlive? = nil) {
        precondition((200...999).contains(status), "a response needs a final status")
        self.status = status
        self.contentType = contentType
        self.fields = fields
        self.keepAlive = keepAlive
    }
}

/// A complete response.
public struct Response: Sendable {
    public var head: ResponseHead
    public var body: [UInt8]

    public init(_ head: ResponseHead, body: [UInt8] = []) {
        self.head = head
        self.body = body
    }

    public init(status: Int, contentType: StaticString? = nil, fields: [HeaderField] = [], body: [UInt8] = []) {
        self.init(ResponseHead(status: status, contentType: contentType, fields: fields), body: body)
    }
}
