import PatinaCore
import PatinaJSON
import PatinaWeb

/// One attempt at one agent, and reads, which take as many as they need.
extension AgentClient {
    /// What an agent may take beyond the time that it was given.
    static let grace = Duration.seconds(5)

    /// Keeps connections for all clients of the process.
    private static let connections = AsyncHTTPClient()

    /// Sends a request that changes nothing, and reads its answer as a whole.
    ///
    /// - Parameter retries: rounds over all agents after the first.
    func answer<Answer>(to call: AgentCall<Answer>, retries: Int) async throws(AgentClientError) -> Answer {
        let request = try call.request.get()
        var attempts = Attempts(self, retries: retries, patience: timeout)
        while true {
            do throws(AgentClientError) {
                let (response, place) = try await send(request, to: attempts.agent, through: agents.reads, patience: timeout)
                let answer = try call.read(response.head, try await response.whole(place), place)
                agents.prefer(attempts.agent)
                return answer
            } catch {
                guard try await attempts.goOn(after: error) else { throw error }
            }
        }
    }

    /// The answer to a request that succeeded, which is read as it comes; `place` names the request in errors.
    ///
    /// - Parameter lostStatus: by which the agent says that a stream cannot go on where it was.
    func open(
        _ request: AgentRequest, at agent: Int, patience: Duration, lostStatus: Int? = nil
    ) async throws(AgentClientError) -> (response: AsyncResponse, place: String) {
        let (response, place) = try await send(request, to: agent, through: agents.reads, patience: patience)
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

    /// - Parameter patience: for a turn, for the head of the answer, and for each further part of it.
    func send(
        _ request: AgentRequest, to agent: Int, through turnstile: Turnstile, patience: Duration
    ) async throws(AgentClientError) -> (AsyncResponse, String) {
        let place = place(of: request, at: agent)
        guard await turnstile.enter(within: patience) else {
            if Task.isCancelled { throw .cancelled }
            throw .unreachable(request: place, reason: "\(Agents.requestsAtOnce) earlier requests still wait for their answers")
        }
        defer { turnstile.leave() }
        var token = token
        do { if let tokenSource { token = try await tokenSource() } } catch {
            throw Task.isCancelled ? .cancelled : .unreachable(request: place, reason: "there is no token: \(error)")
        }
        try Self.check(token)
        var request = request
        var isTypedRefused = false
        if let typed = request.typedBody, agents.takesTyped(agent) {
            request.body = typed
            let response = try await send(encoded(request, at: agent, token: token), to: agent, patience: patience, place)
            // Refused before anything ran, for its form or for another reason: the other form tells which.
            guard response.head.status == 400 || response.head.status == 422 else { return (response, place) }
            isTypedRefused = true
        }
        if let statements = request.untypedBody { request.body = statements.json() }
        let response = try await send(encoded(request, at: agent, token: token), to: agent, patience: patience, place)
        if isTypedRefused, response.head.status == 200 { agents.noteUntyped(agent) }
        return (response, place)
    }

    private func send(
        _ request: ClientRequest, to agent: Int, patience: Duration, _ place: String
    ) async throws(AgentClientError) -> AsyncResponse {
        var failure: HTTPClientError?
        do throws(HTTPClientError) {
            for endpoint in try await agents.urls[agent].endpoints() {
                do throws(HTTPClientError) {
                    // Connecting ends first: after that nobody knows that nothing was sent.
                    let response = try await Self.connections.send(
                        request, to: endpoint, timeout: patience, patience: min(connectTimeout, patience / 2))
                    response.limitSilence(to: patience)
                    return response
                } catch {
                    // Nothing was sent: the host's next address may do.
                    guard case .unreachable = error else { throw error }
                    // The first address is the best, and so is its reason.
                    failure = failure ?? error
                }
            }
        } catch {
            failure = error
        }
        agents.noteFailure(at: agent, isTLSMismatch: failure?.isTLSMismatch == true)
        throw AgentClientError(failure ?? .unreachable(reason: "it has no address"), place)
    }

    /// For whoever talks to the same agent without this client.
    package func firstEndpoint() async throws(HTTPClientError) -> WebEndpoint { try await agents.urls[0].endpoints()[0] }

    /// As errors name the request: `POST http://127.0.0.1:8080/v1/queries`.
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
        guard token?.isEmpty != true else { throw .misuse("the token is empty: pass nil where there is none") }
        guard token?.utf8.allSatisfy({ 0x21...0x7E ~= $0 }) ?? true else {
            throw .misuse("the token has characters that no token has: pass it without line breaks and spaces")
        }
    }
}

extension AsyncResponse {
    /// The lines that have come, at least one; nil at the end.
    func lines(_ place: String) async throws(AgentClientError) -> [[UInt8]]? {
        do throws(HTTPClientError) { return try await nextLines() } catch { throw AgentClientError(error, place) }
    }

    func whole(_ place: String) async throws(AgentClientError) -> [UInt8] {
        do throws(HTTPClientError) { return try await collect() } catch { throw AgentClientError(error, place) }
    }
}
