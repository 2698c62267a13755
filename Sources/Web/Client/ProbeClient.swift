import PatinaCore
import PatinaIO

/// The client for service health checks. Each probe uses a new connection, because a reused one proves only that an old connection still
/// works.
///
/// It accepts older TLS versions than Patina's other clients do, because the service's own clients may accept them.
///
/// A host's addresses are tried in order until one accepts the connection, each for its share of the timeout. Cancelling the task aborts
/// the probe.
public struct ProbeClient: Sendable {
    private let loop: EventLoop
    private let client: AsyncHTTPClient
    private let takesOldServers: Bool

    /// - Parameter loop: must outlive the client and its responses.
    public init(loop: EventLoop = .shared) { self.init(loop: loop, takesOldServers: true) }

    /// - Parameter takesOldServers: false for requests that carry secrets.
    package init(loop: EventLoop, takesOldServers: Bool) {
        (self.loop, self.takesOldServers) = (loop, takesOldServers)
        client = AsyncHTTPClient(loop: loop)
    }

    /// Connects without sending anything.
    ///
    /// - Parameter timeout: for all addresses together.
    public func connect(to endpoints: [WebEndpoint], timeout: Duration) async throws(HTTPClientError) {
        try await first(of: endpoints, timeout) { (endpoint, timeout) throws(HTTPClientError) in
            let session = ProbeSession<Void>(loop: loop)
            try await session.hold(ClientConnection(to: endpoint, on: loop, connectTimeout: timeout)) { _, event in
                if case .failed(let error) = event { .failure(error) } else { .success(()) }
            }
        }
    }

    /// Like `connect`, but the server must then send something, or keep the connection open for `holdTime`.
    package func connect(to endpoints: [WebEndpoint], timeout: Duration, holdTime: Duration) async throws(HTTPClientError) {
        try await first(of: endpoints, timeout) { (endpoint, timeout) throws(HTTPClientError) in
            let session = ProbeSession<Void>(loop: loop)
            try await session.hold(ClientConnection(to: endpoint, on: loop, connectTimeout: timeout)) { [loop] _, event in
                switch event {
                case .connected:
                    loop.schedule(after: holdTime) { session.end(.success(())) }
                    return nil
                case .bytes: return .success(())
                case .ended: return .failure(.unreachable(reason: "the connection was closed at once"))
                case .failed(let error): return .failure(error)
                }
            }
        }
    }

    /// Sends an HTTP/1.1 request and returns when the response headers arrive.
    ///
    /// - Parameter timeout: for the whole probe, including the response body.
    public func send(
        _ request: ClientRequest, to endpoints: [WebEndpoint], timeout: Duration
    ) async throws(HTTPClientError) -> AsyncResponse {
        var request = request
        request.isAlone = true
        let deadline = Instant.now + timeout
        return try await first(of: endpoints, timeout) { [request] (endpoint, timeout) throws(HTTPClientError) in
            try await client.send(request, to: endpoint, timeout: deadline - .now, coversBody: true, connectTimeout: timeout)
        }
    }

    /// Sends an HTTP/2 request and returns the complete response.
    ///
    /// - Parameter timeout: for connecting, across all addresses.
    public func ask(
        _ request: ClientRequest, of endpoints: [WebEndpoint], timeout: Duration
    ) async throws(HTTPClientError) -> HTTP2Response {
        do throws(HTTPClientError) { try request.check() } catch { throw error }
        return try await converse(.request(request), endpoints, timeout)
    }

    /// Sends an HTTP/2 ping and returns when it is acknowledged.
    ///
    /// - Parameter timeout: for connecting, across all addresses.
    public func ping(_ endpoints: [WebEndpoint], timeout: Duration) async throws(HTTPClientError) {
        _ = try await converse(.ping, endpoints, timeout)
    }

    private func converse(
        _ content: HTTP2ClientCall.Content, _ endpoints: [WebEndpoint], _ timeout: Duration
    ) async throws(HTTPClientError) -> HTTP2Response {
        try await first(of: endpoints, timeout) { (endpoint, timeout) throws(HTTPClientError) in
            let question = HTTP2ClientCall(content, to: endpoint)
            let session = ProbeSession<HTTP2Response>(loop: loop)
            let connection = ClientConnection(to: endpoint, on: loop, speaking: "h2", connectTimeout: timeout)
            return try await session.hold(connection) { connection, event in
                question.receive(event) { connection.send($0) }
            }
        }
    }

    /// Tries each endpoint until one accepts the connection. If none does, throws the first error, because the resolver sorts the best
    /// address first.
    private func first<Answer>(
        of endpoints: [WebEndpoint], _ timeout: Duration,
        _ attempt: (WebEndpoint, Duration) async throws(HTTPClientError) -> Answer
    ) async throws(HTTPClientError) -> Answer {
        let deadline = Instant.now + timeout
        var failure: HTTPClientError?
        for (number, endpoint) in endpoints.enumerated() {
            do throws(HTTPClientError) {
                let endpoint = takesOldServers ? endpoint.takingOldServers : endpoint
                return try await attempt(endpoint, max(.milliseconds(1), (deadline - .now) / (endpoints.count - number)))
            } catch {
                guard case .unreachable = error else { throw error }
                failure = failure ?? error
            }
        }
        throw failure ?? .unreachable(reason: "the host has no address")
    }
}

/// Drives one probe on a dedicated connection until it has a result.
///
/// `Sendable` is unchecked because the compiler does not know that only the loop's thread uses it.
private final class ProbeSession<Answer: Sendable>: @unchecked Sendable {
    private let loop: EventLoop
    private var connection: ClientConnection?
    private var isOver = false
    private var done: ((Result<Answer, HTTPClientError>) -> Void)?

    init(loop: EventLoop) { self.loop = loop }

    /// - Parameter step: called on the loop with each event until it returns a result. The connection is then closed.
    func hold(
        _ connection: ClientConnection,
        _ step: @escaping @Sendable (ClientConnection, ClientConnection.Event) -> Result<Answer, HTTPClientError>?
    ) async throws(HTTPClientError) -> Answer {
        let result = await withTaskCancellationHandler {
            await withCheckedContinuation { continuation in
                loop.execute { [self] in
                    done = { continuation.resume(returning: $0) }
                    guard !isOver else { return end(.failure(.cancelled)) }
                    self.connection = connection
                    connection.start([]) { [self] event in if let result = step(connection, event) { end(result) } }
                }
            }
        } onCancel: {
            loop.execute { [self] in
                isOver = true
                end(.failure(.cancelled))
            }
        }
        return try result.get()
    }

    func end(_ result: Result<Answer, HTTPClientError>) {
        connection?.close()
        connection = nil
        done?(result)
        done = nil
    }
}
