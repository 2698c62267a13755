import PatinaCore
import PatinaIO

/// An HTTP/1.1 client that runs any number of concurrent requests on an event loop and reuses connections.
///
/// `Sendable` is unchecked because the compiler does not know that only the loop's thread uses `idle`.
public final class AsyncHTTPClient: @unchecked Sendable {
    /// The maximum number of idle connections to one endpoint.
    private static let idleConnections = 64

    private let loop: EventLoop
    private var idle: [WebEndpoint: [ClientConnection]] = [:]

    /// - Parameter loop: must outlive the client and its responses.
    public init(loop: EventLoop = .shared) { self.loop = loop }

    /// Closes the idle connections.
    deinit {
        let connections = idle.values.flatMap(\.self)
        loop.execute { for connection in connections { connection.close() } }
    }

    /// Sends a request and returns when the response headers arrive. A refused connection fails at once. Cancelling the task aborts the
    /// request.
    ///
    /// - Parameter timeout: covers connecting and waiting for the headers.
    public func send(
        _ request: ClientRequest, to address: Address, timeout: Duration = .seconds(120)
    ) async throws(HTTPClientError) -> AsyncResponse {
        try await send(request, to: .plain(address), timeout: timeout)
    }

    /// The same, also over TLS or a Unix socket.
    ///
    /// - Parameters:
    ///   - coversBody: the timeout also covers the response body.
    ///   - connectTimeout: a shorter limit for establishing a new connection.
    public func send(
        _ request: ClientRequest, to endpoint: WebEndpoint, timeout: Duration = .seconds(120), coversBody: Bool = false,
        connectTimeout: Duration? = nil
    ) async throws(HTTPClientError) -> AsyncResponse {
        let call = ClientCall(loop: loop)
        let result = await withTaskCancellationHandler {
            await withCheckedContinuation { continuation in
                loop.execute { [self] in
                    let connection =
                        request.isAlone
                        ? ClientConnection(to: endpoint, on: loop, connectTimeout: connectTimeout) : take(endpoint, connectTimeout)
                    call.start(request, on: connection, timeout: timeout, coversBody: coversBody) { [weak self] connection in
                        self?.keep(connection)
                    } then: {
                        continuation.resume(returning: $0)
                    }
                }
            }
        } onCancel: {
            call.cancel()
        }
        return AsyncResponse(call: call, head: try result.get())
    }

    /// The number of endpoints with idle connections.
    var idleEndpoints: Int {
        get async {
            await withCheckedContinuation { continuation in loop.execute { [self] in continuation.resume(returning: idle.count) } }
        }
    }

    private func take(_ endpoint: WebEndpoint, _ connectTimeout: Duration?) -> ClientConnection {
        while let connection = idle[endpoint]?.last {
            forget(connection)
            if connection.isUsable { return connection }
            connection.close()
        }
        return ClientConnection(to: endpoint, on: loop, connectTimeout: connectTimeout)
    }

    /// Also removes the endpoint's entry if this was its last connection.
    private func forget(_ connection: ClientConnection) {
        guard var connections = idle.removeValue(forKey: connection.endpoint) else { return }
        connections.removeAll { $0 === connection }
        if !connections.isEmpty { idle[connection.endpoint] = connections }
    }

    private func keep(_ connection: ClientConnection) {
        guard idle[connection.endpoint, default: []].count < Self.idleConnections else { return connection.close() }
        idle[connection.endpoint, default: []].append(connection)
        connection.rest { [weak self, weak connection] in if let connection { self?.forget(connection) } }
    }
}

/// A response whose body is read incrementally. Releasing it early aborts the request.
public final class AsyncResponse: Sendable {
    public let head: ClientResponseHead
    private let call: ClientCall
    private let lines = Lines()

    fileprivate init(call: ClientCall, head: ClientResponseHead) {
        self.call = call
        self.head = head
    }

    deinit { call.cancel() }

    /// Fails later reads with `timedOut` if they wait longer than `limit` for data. Nil disables the limit. Time between reads does not
    /// count.
    public func limitSilence(to limit: Duration?) { call.silence.withLock { $0 = limit } }

    /// The next chunk of the body, or nil at the end. Calls must not overlap. Cancelling the task aborts the request.
    public func next() async throws(HTTPClientError) -> [UInt8]? {
        if let rest = lines.cutter.withLock({ $0.rest() }) { return rest }
        return try await call.next()
    }

    /// The next line of the body without its line feed, or nil at the end.
    ///
    /// - Parameter limit: the maximum line length in bytes.
    public func nextLine(limit: Int = 64 * 1_024 * 1_024) async throws(HTTPClientError) -> [UInt8]? {
        while true {
            if let line = try lines.next(limit: limit) { return line }
            guard let part = try await call.next() else { return lines.cutter.withLock { $0.lastLine() } }
            lines.cutter.withLock { $0.append(part) }
        }
    }

    /// All lines that have arrived (at least one) without their line feeds, or nil at the end.
    ///
    /// - Parameter limit: the maximum line length in bytes.
    public func nextLines(limit: Int = 64 * 1_024 * 1_024) async throws(HTTPClientError) -> [[UInt8]]? {
        guard let first = try await nextLine(limit: limit) else { return nil }
        var result = [first]
        // A line that is too long fails the next call, after the preceding lines are delivered.
        while let line = (try? lines.next(limit: limit)) ?? nil { result.append(line) }
        return result
    }

    /// The unread rest of the body.
    ///
    /// - Parameter limit: the maximum size in bytes.
    public func collect(limit: Int = 64 * 1_024 * 1_024) async throws(HTTPClientError) -> [UInt8] {
        var result: [UInt8] = []
        while let part = try await next() {
            if result.isEmpty { result = part } else { result += part }
            guard result.count <= limit else { throw .tooLong(limit: limit) }
        }
        return result
    }
}

/// Buffers bytes that were received but not yet returned as lines.
private final class Lines: Sendable {
    let cutter = Monitor(LineSplitter())

    func next(limit: Int) throws(HTTPClientError) -> [UInt8]? {
        try cutter.withLock { cutter -> Result<[UInt8]?, HTTPClientError> in
            do throws(HTTPClientError) { return .success(try cutter.next(limit: limit)) } catch { return .failure(error) }
        }.get()
    }
}
