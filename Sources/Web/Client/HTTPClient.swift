import PatinaCore

/// A blocking HTTP/1.1 client, for callers that do one thing at a time.
public struct HTTPClient: Sendable {
    public let endpoint: WebEndpoint
    /// The limit for connecting and for each wait for data. Nil means no limit.
    public var timeout: Duration?
    /// A separate limit for connecting, after which the server counts as `unreachable`. Nil uses `timeout`.
    public var connectTimeout: Duration?

    public init(_ endpoint: WebEndpoint, timeout: Duration? = .seconds(120)) {
        self.endpoint = endpoint
        self.timeout = timeout
    }

    public init(address: Address, timeout: Duration? = .seconds(120)) { self.init(.plain(address), timeout: timeout) }

    /// Sends a request on a new connection and returns when the response headers arrive. A refused connection fails at once.
    public func send(_ request: ClientRequest) throws(HTTPClientError) -> BlockingResponse {
        var request = request
        request.isAlone = true
        let bytes = try request.encoded(for: endpoint)
        let response = BlockingResponse(
            try BlockingStream(to: endpoint, timeout: timeout, connecting: connectTimeout), method: request.method)
        try response.begin(bytes)
        return response
    }
}

/// A response that the requesting thread reads with blocking calls. Releasing it aborts the request.
public final class BlockingResponse {
    private static let readBytes = 64 * 1_024

    private let stream: BlockingStream
    private var parser: ResponseParser
    private var lines = LineSplitter()
    public private(set) var head = ClientResponseHead(status: 0, fields: [])

    fileprivate init(_ stream: BlockingStream, method: String) {
        self.stream = stream
        parser = ResponseParser(method: method)
    }

    fileprivate func begin(_ request: [UInt8]) throws(HTTPClientError) {
        try stream.send(request)
        var body: [UInt8] = []
        while parser.head == nil { try receive(&body) }
        lines.append(body)
        if let head = parser.head { self.head = head }
    }

    private func receive(_ body: inout [UInt8]) throws(HTTPClientError) {
        let result = withUnsafeTemporaryAllocation(byteCount: Self.readBytes, alignment: 16) { buffer -> Result<Void, HTTPClientError> in
            do throws(HTTPClientError) {
                let count = try stream.receive(into: buffer)
                if count > 0 {
                    try parser.receive(UnsafeRawBufferPointer(rebasing: buffer[..<count]), into: &body)
                } else {
                    try parser.end()
                }
                return .success(())
            } catch {
                return .failure(error)
            }
        }
        try result.get()
    }

    /// The next chunk of the body, or nil at the end.
    public func next() throws(HTTPClientError) -> [UInt8]? {
        if let rest = lines.rest() { return rest }
        var body: [UInt8] = []
        while body.isEmpty, !parser.isDone { try receive(&body) }
        return body.isEmpty ? nil : body
    }

    /// The next line of the body without its line feed, or nil at the end.
    ///
    /// - Parameter limit: the maximum line length in bytes.
    public func nextLine(limit: Int = 64 * 1_024 * 1_024) throws(HTTPClientError) -> [UInt8]? {
        while true {
            if let line = try lines.next(limit: limit) { return line }
            guard !parser.isDone else { return lines.lastLine() }
            var body: [UInt8] = []
            try receive(&body)
            if !body.isEmpty { lines.append(body) }
        }
    }

    /// The unread rest of the body.
    ///
    /// - Parameter limit: the maximum size in bytes.
    public func collect(limit: Int = 64 * 1_024 * 1_024) throws(HTTPClientError) -> [UInt8] {
        var result: [UInt8] = []
        while let part = try next() {
            if result.isEmpty { result = part } else { result += part }
            guard result.count <= limit else { throw .tooLong(limit: limit) }
        }
        return result
    }
}
