import PatinaCore
import PatinaJSON
import PatinaWeb

/// Retries a transaction until its outcome is known. `docs/reference/errors.md` lists the possible endings.
extension AgentClient {
    /// - Parameter code: set to the agent's code for the error that is thrown.
    func transact(
        _ statements: [Statement], _ options: ExecuteOptions, code: inout ErrorCode?
    ) async throws(AgentClientError) -> TransactionReply {
        let ownKey = options.idempotencyKey
        var options = options
        options.idempotencyKey = ownKey ?? "\(UInt64.random(in: 0...UInt64.max))-\(UInt64.random(in: 0...UInt64.max))"
        let call = AgentCall.execute(statements, options, blobs: .base64)
        let request = try call.request.get()
        let timeLimit = options.timeLimit(for: statements.count, atLeast: timeout)
        // The caller's own key may have been sent before, and only the agent that received it knows it.
        var attempts = RetryState(self, beginningWith: ownKey == nil ? nil : 0, retries: options.retries, timeLimit: timeLimit)
        attempts.isPinned = ownKey != nil
        var uncertainError: AgentClientError?
        var uncertainCode: ErrorCode?
        if let ownKey, agents.isInDoubt(ownKey) {
            uncertainError = .broken(request: place(of: request, at: 0), reason: "an earlier call with this key got no response")
        }
        while true {
            var isVerdict = false
            code = nil
            do throws(AgentClientError) {
                let reply = try await attempt(request, call, at: attempts.agent, timeLimit: timeLimit, &isVerdict, &code)
                agents.prefer(attempts.agent)
                if let ownKey { agents.note(ownKey, isInDoubt: false) }
                guard !options.acceptsLostRows, reply.results.contains(where: \.areRowsLost) else { return reply }
                throw .lost(
                    request: place(of: request, at: attempts.agent),
                    reason: "the first response was lost, and the transaction returned more rows than an agent keeps")
            } catch {
                switch error {
                case .broken:
                    if uncertainError == nil { uncertainCode = code }
                    // Another agent does not know the key.
                    (uncertainError, attempts.isPinned) = (uncertainError ?? error, true)
                    if let ownKey { agents.note(ownKey, isInDoubt: true) }
                case .cancelled:
                    // The request may already have been sent.
                    if let ownKey { agents.note(ownKey, isInDoubt: true) }
                    throw error
                case .lost: throw error
                case .refused(_, let status, _) where isVerdict:
                    // 422 says nothing of the statements that an earlier call had under this key.
                    if let ownKey, status != 422 { agents.note(ownKey, isInDoubt: false) }
                    throw error
                case .refused, .unreachable, .malformed, .misuse: break
                }
                if try await attempts.waitForRetry(after: error) { continue }
                guard case .broken(let request, let reason)? = uncertainError, uncertainError != error else { throw error }
                // The last attempt's code could suggest that the transaction did not commit.
                code = uncertainCode
                throw .broken(request: request, reason: "\(reason); the last attempt: \(error.reason)")
            }
        }
    }

    /// Sends one attempt. Any failure that leaves the outcome unknown is thrown as `broken`.
    ///
    /// - Parameter isVerdict: set if the agent looked up the key before it failed, which proves that no earlier attempt committed either.
    private func attempt(
        _ request: AgentRequest, _ call: AgentCall<TransactionReply>, at agent: Int, timeLimit: Duration, _ isVerdict: inout Bool,
        _ code: inout ErrorCode?
    ) async throws(AgentClientError) -> TransactionReply {
        do throws(AgentClientError) {
            let (response, place) = try await send(request, to: agent, through: agents.writes, timeLimit: timeLimit)
            let (head, body) = (response.head, try await response.whole(place))
            if head.status != 200 {
                code = head.errorCode
                switch Self.meaning(head, body) {
                case .open(let reason): throw .broken(request: place, reason: reason)
                case .verdict: isVerdict = true
                case .notRun: break
                }
            }
            return try call.read(head, body, place)
        } catch {
            guard case .malformed(let request, let reason) = error else { throw error }
            throw .broken(request: request, reason: "the response is not from an agent: \(reason)")
        }
    }

    private enum Meaning {
        /// This attempt did not run. Earlier attempts may have.
        case notRun
        case verdict
        case open(reason: String)
    }

    /// Classifies a response whose status is not 200. A proxy may return any status from 500 up for a request that it has already
    /// forwarded.
    private static func meaning(_ head: ClientResponseHead, _ body: [UInt8]) -> Meaning {
        guard let code = head.errorCode else { return meaningWithoutCode(head.status, body) }
        let answer = try? JSONValue(json: body)
        switch code {
        case .outcomeUnknown:
            let reason = answer?["results"]?.array?.first?["error"]?.string ?? code.rawValue
            return .open(reason: "the agent's storage has failed: \(AgentClientError.shown(reason))")
        case .internalError: return .open(reason: "the agent dropped the request")
        case .idempotencyKeyReused: return .verdict
        default: return answer?["code"] == .string("statement_failed") ? .verdict : .notRun
        }
    }

    /// The same for a response from a proxy, from Corrosion or from an older agent.
    private static func meaningWithoutCode(_ status: Int, _ body: [UInt8]) -> Meaning {
        let answer = try? JSONValue(json: body)
        if [422, 500, 503].contains(status), let reason = answer?["results"]?.array?.first?["error"]?.string {
            // Older agents send no code header, so their messages decide.
            let code = answer?["code"]?.string
            if code == "outcome_unknown"
                || ["rusqlite: disk I/O error", "the answer under the idempotency key"].contains(where: reason.hasPrefix)
            {
                return .open(reason: "the agent's storage has failed: \(AgentClientError.shown(reason))")
            }
            let isOfStatement = reason.hasPrefix("rusqlite: ") && (reason.contains("no such ") || reason.contains("constraint failed"))
            return status == 422 || status == 500 && (code == "statement_failed" || isOfStatement) ? .verdict : .notRun
        }
        let isShed = status == 503 && (body.starts(with: "max concurrency".utf8) || body.starts(with: "too many".utf8))
        return isShed || (300..<500).contains(status) ? .notRun : .open(reason: "a proxy responded with status \(status)")
    }
}
