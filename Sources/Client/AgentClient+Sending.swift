import PatinaCore
import PatinaJSON
import PatinaWeb

/// Sends single attempts, and retries reads.
extension AgentClient {
    /// The connection pool of all clients in the process.
    private static let connections = AsyncHTTPClient()

    /// Sends a read-only request and decodes its complete response.
    ///
    /// - Parameter retries: the number of rounds over all agents after the first.
    func answer<Answer>(to call: AgentCall<Answer>, retries: Int) async throws(AgentClientError) -> Answer {
        let request = try call.request.get()
        var attempts = RetryState(self, retries: retries, timeLimit: timeout)
        while true {
            do throws(AgentClientError) {
                let (response, place) = try await send(request, to: attempts.agent, through: agents.reads, timeLimit: timeout)
                let answer = try call.read(response.head, try await response.whole(place), place)
                agents.prefer(attempts.agent)
                return answer
            } catch {
                guard try await attempts.waitForRetry(after: error) else { throw error }
            }
        }
    }

    /// Opens a streamed response with status 200. The returned `place` names the request in errors.
    ///
    /// - Parameter lostStatus: the status by which the agent reports that a stream cannot resume.
    func open(
        _ request: AgentRequest, at agent: Int, timeLimit: Duration, lostStatus: Int? = nil
    ) async throws(AgentClientError) -> (response: AsyncResponse, place: String) {
        let (response, place) = try await send(request, to: agent, through: agents.reads, timeLimit: timeLimit)
        guard response.head.status != 200 else { return (response, place) }
        let body = try await response.whole(place)
        let refusal = AgentClientError.refusal(response.head, body, place)
        guard response.head.status == lostStatus, let answer = try? JSONValue(json: body), let reason = answer["error"]?.string else {
            throw refusal
        }
        // Older agents send the code only in the body, or not at all.
        let code = response.head.errorCode ?? answer["code"]?.string.map(ErrorCode.init(rawValue:))
        let isLost = code.map { $0 == .historyLost || $0 == .notFound } ?? !reason.hasPrefix("no such table")
        throw isLost ? .lost(request: place, reason: reason).with(code) : refusal
    }

    /// - Parameter timeLimit: applies separately to waiting for a slot, for the response headers and for each chunk.
    func send(
        _ request: AgentRequest, to agent: Int, through limiter: RequestLimiter, timeLimit: Duration
    ) async throws(AgentClientError) -> (AsyncResponse, String) {
        let place = place(of: request, at: agent)
        guard await limiter.enter(within: timeLimit) else {
            if Task.isCancelled { throw .cancelled }
            throw .unreachable(request: place, reason: "\(AgentPool.requestsAtOnce) earlier requests are still waiting for their responses")
        }
        defer { limiter.leave() }
        var token = token
        do { if let tokenSource { token = try await tokenSource() } } catch {
            throw Task.isCancelled ? .cancelled : .unreachable(request: place, reason: "there is no token: \(error)")
        }
        try Self.check(token)
        var request = request
        var isTypedRefused = false
        if let typed = request.typedBody, agents.takesTyped(agent) {
            request.body = typed
            let response = try await send(encoded(request, at: agent, token: token), to: agent, timeLimit: timeLimit, place)
            // Nothing ran. Retrying in the fallback form shows whether the form was the cause.
            guard response.head.status == 400 || response.head.status == 422 else { return (response, place) }
            isTypedRefused = true
        }
        if let statements = request.untypedBody { request.body = statements.json() }
        let response = try await send(encoded(request, at: agent, token: token), to: agent, timeLimit: timeLimit, place)
        if isTypedRefused, response.head.status == 200 { agents.noteUntyped(agent) }
        return (response, place)
    }

    private func send(
        _ request: ClientRequest, to agent: Int, timeLimit: Duration, _ place: String
    ) async throws(AgentClientError) -> AsyncResponse {
        var failure: HTTPClientError?
        do throws(HTTPClientError) {
            for endpoint in try await agents.urls[agent].endpoints() {
                do throws(HTTPClientError) {
                    // The connect timeout must expire first, because only then is it certain that nothing was sent.
                    let response = try await Self.connections.send(
                        request, to: endpoint, timeout: timeLimit, connectTimeout: min(connectTimeout, timeLimit / 2))
                    response.limitSilence(to: timeLimit)
                    return response
                } catch {
                    // Nothing was sent, so the host's next address can be tried.
                    guard case .unreachable = error else { throw error }
                    // The first address is the preferred one, so its error is reported.
                    failure = failure ?? error
                }
            }
        } catch {
            failure = error
        }
        agents.noteFailure(at: agent, isTLSMismatch: failure?.isTLSMismatch == true)
        throw AgentClientError(failure ?? .unreachable(reason: "the host has no address"), place)
    }

    /// For callers that connect to the same agent without this client.
    package func firstEndpoint() async throws(HTTPClientError) -> WebEndpoint { try await agents.urls[0].endpoints()[0] }

    /// The request's name in errors: `POST http://127.0.0.1:8080/v1/queries`.
    func place(of request: AgentRequest, at agent: Int) -> String { "\(request.method) \(agents.urls[agent])\(request.path)" }

    func encoded(_ request: AgentRequest, at agent: Int, token: String?) -> ClientRequest {
        let url = agents.urls[agent]
        var result = ClientRequest(request.method, url.prefix + request.target, body: request.body)
        result.host = url.host
        result.fields.append(HeaderField("\(ErrorHeader.optIn)", "true"))
        if let token { result.fields.append(HeaderField("authorization", "Bearer \(token)")) }
        if let key = request.idempotencyKey { result.fields.append(HeaderField("idempotency-key", key)) }
        if request.body != nil { result.fields.append(HeaderField("content-type", "application/json")) }
        return result
    }

    static func check(_ token: String?) throws(AgentClientError) {
        guard token?.isEmpty != true else { throw .misuse("the token is empty: pass nil if there is none") }
        guard token?.utf8.allSatisfy({ 0x21...0x7E ~= $0 }) ?? true else {
            throw .misuse("the token contains invalid characters: pass it without line breaks and spaces")
        }
    }
}

extension AsyncResponse {
    /// The lines that have arrived (at least one), or nil at the end.
    func lines(_ place: String) async throws(AgentClientError) -> [[UInt8]]? {
        do throws(HTTPClientError) { return try await nextLines() } catch { throw AgentClientError(error, place) }
    }

    func whole(_ place: String) async throws(AgentClientError) -> [UInt8] {
        do throws(HTTPClientError) { return try await collect() } catch { throw AgentClientError(error, place) }
    }
}
