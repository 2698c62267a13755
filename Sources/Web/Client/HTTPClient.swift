import PatinaCore

/// Sends requests over HTTP/1.1 and waits for the answers on the calling thread: for programs that do one thing at a time.
public struct HTTPClient: Sendable {
    public let endpoint: WebEndpoint
    /// How long connecting, and each wait for more of an answer, may take; nil: for ever.
    public var timeout: Duration?
    /// How long the server may take to accept the connection; then it is `unreachable`. Nil: that counts as any wait.
    public var patience: Duration?

    public init(_ endpoint: WebEndpoint, timeout: Duration? = .seconds(120)) {
        self.endpoint = endpoint
        self.timeout = timeout
    }

    public init(address: Address, timeout: Duration? = .seconds(120)) { self.init(.plain(address), timeout: timeout) }

    /// Sends a request on a connection of its own, and returns when the answer begins. Nobody listening is told at once.
    public func send(_ request: ClientRequest) throws(HTTPClientError) -> BlockingResponse {
        var request = request
        request.isAlone = true
        let bytes = try request.encoded(for: endpoint)
        let response = BlockingResponse(try BlockingStream(to: endpoint, timeout: timeout, connecting: patience), method: request.method)
        try response.begin(bytes)
        return response
    }
}

/// An answer that is read by the thread that asked. Letting it go ends the request.
public final class BlockingResponse {
    private static let readBytes = 64 * 1_024

    private let stream: BlockingStream
    private var parser: ResponseParser
    private var lines = LineCutter()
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

    /// The next part of the body, as it comes; nil at its end.
    public func next() throws(HTTPClientError) -> [UInt8]? {
        if let rest = lines.rest() { return rest }
        var body: [UInt8] = []
        while body.isEmpty, !parser.isDone { try receive(&body) }
        return body.isEmpty ? nil : body
    }

    /// The next line of the body, without its line feed; nil at the end.
    ///
    /// - Parameter limit: bytes of a line at most.
    public func nextLine(limit: Int = 64 * 1_024 * 1_024) throws(HTTPClientError) -> [UInt8]? {
        while true {
            if let line = try lines.next(limit: limit) { return line }
            guard !parser.isDone else { return lines.lastLine() }
            var body: [UInt8] = []
            try receive(&body)
            if !body.isEmpty { lines.append(body) }
        }
    }

    /// All of the body that was not read yet.
    ///
    /// - Parameter limit: bytes at most.
    public func collect(limit: Int = 64 * 1_024 * 1_024) throws(HTTPClientError) -> [UInt8] {
        var result: [UInt8] = []
        while let part = try next() {
            if result.isEmpty { result = part } else { result += part }
            guard result.count <= limit else { throw .tooLong(limit: limit) }
        }
        return result
    }
}
