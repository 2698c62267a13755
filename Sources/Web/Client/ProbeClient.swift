import PatinaCore
import PatinaIO

/// Finds out whether servers work. Each question goes over a new connection: one that is kept says only that some old one works.
///
/// Over TLS a server may be older than this program's own clients let it be: others reach it all the same.
///
/// A host may have several addresses: they are tried in turn until one accepts the connection, each for its share of the time. Cancelling
/// the task gives up.
public struct ProbeClient: Sendable {
    private let loop: EventLoop
    private let client: AsyncHTTPClient

    /// - Parameter loop: must outlive the client and its answers.
    public init(loop: EventLoop = .shared) {
        self.loop = loop
        client = AsyncHTTPClient(loop: loop)
    }

    /// Connects, and says nothing.
    ///
    /// - Parameter patience: for all addresses together.
    public func connect(to endpoints: [WebEndpoint], patience: Duration) async throws(HTTPClientError) {
        try await first(of: endpoints, patience) { (endpoint, patience) throws(HTTPClientError) in
            let conversation = Conversation<Void>(loop: loop)
            try await conversation.hold(ClientConnection(to: endpoint, on: loop, patience: patience)) { _, event in
                if case .failed(let error) = event { .failure(error) } else { .success(()) }
            }
        }
    }

    /// Sends a request over HTTP/1.1, and returns when the answer begins.
    ///
    /// - Parameter patience: for everything, the body of the answer included.
    public func send(
        _ request: ClientRequest, to endpoints: [WebEndpoint], patience: Duration
    ) async throws(HTTPClientError) -> AsyncResponse {
        var request = request
        request.isAlone = true
        let deadline = Instant.now + patience
        return try await first(of: endpoints, patience) { [request] (endpoint, patience) throws(HTTPClientError) in
            try await client.send(request, to: endpoint, timeout: deadline - .now, coversBody: true, patience: patience)
        }
    }

    /// Sends a request over HTTP/2, and returns its whole answer.
    ///
    /// - Parameter patience: for all addresses together, until one accepts the connection.
    public func ask(
        _ request: ClientRequest, of endpoints: [WebEndpoint], patience: Duration
    ) async throws(HTTPClientError) -> HTTP2Answer {
        do throws(HTTPClientError) { try request.check() } catch { throw error }
        return try await converse(.request(request), endpoints, patience)
    }

    /// Sends a ping over HTTP/2, and returns when it is answered.
    ///
    /// - Parameter patience: for all addresses together, until one accepts the connection.
    public func ping(_ endpoints: [WebEndpoint], patience: Duration) async throws(HTTPClientError) {
        _ = try await converse(.ping, endpoints, patience)
    }

    private func converse(
        _ content: HTTP2Question.Content, _ endpoints: [WebEndpoint], _ patience: Duration
    ) async throws(HTTPClientError) -> HTTP2Answer {
        try await first(of: endpoints, patience) { (endpoint, patience) throws(HTTPClientError) in
            let question = HTTP2Question(content, to: endpoint)
            let conversation = Conversation<HTTP2Answer>(loop: loop)
            let connection = ClientConnection(to: endpoint, on: loop, speaking: "h2", patience: patience)
            return try await conversation.hold(connection) { connection, event in
                question.receive(event) { connection.send($0) }
            }
        }
    }

    /// What one of the endpoints gives. Only who accepts no connection is followed by the next. When none does, the reason of the first is
    /// told: the resolver has put the best in front.
    private func first<Answer>(
        of endpoints: [WebEndpoint], _ patience: Duration,
        _ attempt: (WebEndpoint, Duration) async throws(HTTPClientError) -> Answer
    ) async throws(HTTPClientError) -> Answer {
        let deadline = Instant.now + patience
        var failure: HTTPClientError?
        for (number, endpoint) in endpoints.enumerated() {
            do throws(HTTPClientError) {
                return try await attempt(endpoint.takingOldServers, max(.milliseconds(1), (deadline - .now) / (endpoints.count - number)))
            } catch {
                guard case .unreachable = error else { throw error }
                failure = failure ?? error
            }
        }
        throw failure ?? .unreachable(reason: "it has no address")
    }
}

/// What a client and a server say on a connection of their own, until the client knows what it wants to.
///
/// Unchecked because the compiler does not know that everything belongs to the loop.
private final class Conversation<Answer: Sendable>: @unchecked Sendable {
    private let loop: EventLoop
    private var connection: ClientConnection?
    private var isOver = false
    private var done: ((Result<Answer, HTTPClientError>) -> Void)?

    init(loop: EventLoop) { self.loop = loop }

    /// - Parameter step: called on the loop with what happens, until it gives a result. The connection is closed then.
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

    private func end(_ result: Result<Answer, HTTPClientError>) {
        connection?.close()
        connection = nil
        done?(result)
        done = nil
    }
}
