import PatinaCore
import PatinaIO

/// Sends requests over HTTP/1.1 from an event loop, any number at once. Connections are kept for the next request to the same place.
///
/// Unchecked because the compiler does not know that `idle` belongs to the loop.
public final class AsyncHTTPClient: @unchecked Sendable {
    /// Connections that are kept for one endpoint.
    private static let idleConnections = 64

    private let loop: EventLoop
    private var idle: [WebEndpoint: [ClientConnection]] = [:]

    /// - Parameter loop: must outlive the client and its answers.
    public init(loop: EventLoop = .shared) { self.loop = loop }

    /// What is kept goes with the client.
    deinit {
        let connections = idle.values.flatMap(\.self)
        loop.execute { for connection in connections { connection.close() } }
    }

    /// Sends a request, and returns when the answer begins. Nobody listening is told at once. Cancelling the task gives the request up.
    ///
    /// - Parameter timeout: of connecting and waiting for the beginning of the answer together.
    public func send(
        _ request: ClientRequest, to address: Address, timeout: Duration = .seconds(120)
    ) async throws(HTTPClientError) -> AsyncResponse {
        try await send(request, to: .plain(address), timeout: timeout)
    }

    /// As above, over TLS or a Unix socket too.
    ///
    /// - Parameters:
    ///   - coversBody: the time-out is that of the whole answer.
    ///   - patience: how long the server may take to accept a new connection, if that is to be less than the time-out.
    public func send(
        _ request: ClientRequest, to endpoint: WebEndpoint, timeout: Duration = .seconds(120), coversBody: Bool = false,
        patience: Duration? = nil
    ) async throws(HTTPClientError) -> AsyncResponse {
        let call = ClientCall(loop: loop)
        let result = await withTaskCancellationHandler {
            await withCheckedContinuation { continuation in
                loop.execute { [self] in
                    let connection =
                        request.isAlone ? ClientConnection(to: endpoint, on: loop, patience: patience) : take(endpoint, patience)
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

    /// Endpoints of which something is kept.
    var idleEndpoints: Int {
        get async {
            await withCheckedContinuation { continuation in loop.execute { [self] in continuation.resume(returning: idle.count) } }
        }
    }

    private func take(_ endpoint: WebEndpoint, _ patience: Duration?) -> ClientConnection {
        while let connection = idle[endpoint]?.last {
            forget(connection)
            if connection.isUsable { return connection }
            connection.close()
        }
        return ClientConnection(to: endpoint, on: loop, patience: patience)
    }

    /// An endpoint without a connection leaves nothing behind.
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

/// An answer whose body comes piece by piece. Letting it go before the end ends the request.
public final class AsyncResponse: Sendable {
    public let head: ClientResponseHead
    private let call: ClientCall
    private let lines = Lines()

    fileprivate init(call: ClientCall, head: ClientResponseHead) {
        self.call = call
        self.head = head
    }

    deinit { call.cancel() }

    /// From now on a wait for more of the body that lasts longer ends it with `timedOut`; nil: none does. Only waits count.
    public func limitSilence(to limit: Duration?) { call.silence.withLock { $0 = limit } }

    /// The next part of the body, as it comes; nil at its end. One call at a time. Cancelling the task gives the request up.
    public func next() async throws(HTTPClientError) -> [UInt8]? {
        if let rest = lines.cutter.withLock({ $0.rest() }) { return rest }
        return try await call.next()
    }

    /// The next line of the body, without its line feed; nil at the end.
    ///
    /// - Parameter limit: bytes of a line at most.
    public func nextLine(limit: Int = 64 * 1_024 * 1_024) async throws(HTTPClientError) -> [UInt8]? {
        while true {
            if let line = try lines.next(limit: limit) { return line }
            guard let part = try await call.next() else { return lines.cutter.withLock { $0.lastLine() } }
            lines.cutter.withLock { $0.append(part) }
        }
    }

    /// The lines that have come, without their line feeds: at least one; nil at the end.
    ///
    /// - Parameter limit: bytes of a line at most.
    public func nextLines(limit: Int = 64 * 1_024 * 1_024) async throws(HTTPClientError) -> [[UInt8]]? {
        guard let first = try await nextLine(limit: limit) else { return nil }
        var result = [first]
        // One that is too long is told with the next call, behind those before it.
        while let line = (try? lines.next(limit: limit)) ?? nil { result.append(line) }
        return result
    }

    /// All of the body that was not read yet.
    ///
    /// - Parameter limit: bytes at most.
    public func collect(limit: Int = 64 * 1_024 * 1_024) async throws(HTTPClientError) -> [UInt8] {
        var result: [UInt8] = []
        while let part = try await next() {
            if result.isEmpty { result = part } else { result += part }
            guard result.count <= limit else { throw .tooLong(limit: limit) }
        }
        return result
    }
}

/// What was read and not yet given out as lines.
private final class Lines: Sendable {
    let cutter = Monitor(LineCutter())

    func next(limit: Int) throws(HTTPClientError) -> [UInt8]? {
        try cutter.withLock { cutter -> Result<[UInt8]?, HTTPClientError> in
            do throws(HTTPClientError) { return .success(try cutter.next(limit: limit)) } catch { return .failure(error) }
        }.get()
    }
}
