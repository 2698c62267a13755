import PatinaCore
import PatinaJSON
import PatinaWeb

/// Sends a transaction until it is known what became of it. `docs/reference/errors.md` has every way in which that can end.
extension AgentClient {
    func transact(_ statements: [Statement], _ options: ExecuteOptions) async throws(AgentClientError) -> TransactionReply {
        let ownKey = options.idempotencyKey
        var options = options
        options.idempotencyKey = ownKey ?? "\(UInt64.random(in: 0...UInt64.max))-\(UInt64.random(in: 0...UInt64.max))"
        let call = AgentCall.execute(statements, options, blobs: .base64)
        let request = try call.request.get()
        let patience = options.patience(for: statements.count, atLeast: timeout)
        // A key of the program's may have been sent before, and only the agent that got it then knows.
        var attempts = Attempts(self, beginningWith: ownKey == nil ? nil : 0, retries: options.retries, patience: patience)
        attempts.isPinned = ownKey != nil
        var doubt: AgentClientError?
        if let ownKey, agents.isInDoubt(ownKey) {
            doubt = .broken(request: place(of: request, at: 0), reason: "an earlier call with this key has had no answer")
        }
        while true {
            var isVerdict = false
            do throws(AgentClientError) {
                let reply = try await attempt(request, call, at: attempts.agent, patience: patience, &isVerdict)
                agents.prefer(attempts.agent)
                if let ownKey { agents.note(ownKey, isInDoubt: false) }
                guard !options.acceptsLostRows, reply.results.contains(where: \.areRowsLost) else { return reply }
                throw .lost(
                    request: place(of: request, at: attempts.agent),
                    reason: "its first answer was lost, and it had returned more rows than an agent keeps")
            } catch {
                switch error {
                case .broken:
                    // Another agent does not know the key.
                    (doubt, attempts.isPinned) = (doubt ?? error, true)
                    if let ownKey { agents.note(ownKey, isInDoubt: true) }
                case .cancelled:
                    // It may have been on its way.
                    if let ownKey { agents.note(ownKey, isInDoubt: true) }
                    throw error
                case .lost: throw error
                case .refused(_, let status, _) where isVerdict:
                    // 422 says nothing of the statements that an earlier call had under this key.
                    if let ownKey, status != 422 { agents.note(ownKey, isInDoubt: false) }
                    throw error
                case .refused, .unreachable, .malformed, .misuse: break
                }
                if try await attempts.goOn(after: error) { continue }
                guard case .broken(let request, let reason)? = doubt, doubt != error else { throw error }
                throw .broken(request: request, reason: "\(reason); the last attempt: \(error.reason)")
            }
        }
    }

    /// Whatever leaves open whether it ran is `broken`.
    ///
    /// - Parameter isVerdict: of a refusal: the agent has looked for the key, so no earlier attempt is committed either.
    private func attempt(
        _ request: AgentRequest, _ call: AgentCall<TransactionReply>, at agent: Int, patience: Duration, _ isVerdict: inout Bool
    ) async throws(AgentClientError) -> TransactionReply {
        do throws(AgentClientError) {
            let (response, place) = try await send(request, to: agent, through: agents.writes, patience: patience)
            let (head, body) = (response.head, try await response.whole(place))
            if head.status != 200 {
                switch Self.meaning(head, body) {
                case .open(let reason): throw .broken(request: place, reason: reason).with(head.errorCode)
                case .verdict: isVerdict = true
                case .notRun: break
                }
            }
            return try call.read(head, body, place)
        } catch {
            guard case .malformed(let request, let reason) = error else { throw error }
            throw .broken(request: request, reason: "this is no answer of an agent: \(reason)")
        }
    }

    private enum Meaning {
        /// Of this attempt. It says nothing of earlier ones.
        case notRun
        case verdict
        case open(reason: String)
    }

    /// Of an answer with another status than 200. Proxies answer with any from 500 on for requests that they have passed on.
    private static func meaning(_ head: ClientResponseHead, _ body: [UInt8]) -> Meaning {
        guard let code = head.errorCode else { return meaningWithoutCode(head.status, body) }
        let answer = try? JSONValue(json: body)
        switch code {
        case .outcomeUnknown:
            return .open(reason: "the agent's storage has failed: \(answer?["results"]?.array?.first?["error"]?.string ?? code.rawValue)")
        case .internalError: return .open(reason: "the agent dropped the request")
        case .idempotencyKeyReused: return .verdict
        default: return answer?["code"] == .string("statement_failed") ? .verdict : .notRun
        }
    }

    /// The same for a response from a proxy, from Corrosion or from an older agent.
    private static func meaningWithoutCode(_ status: Int, _ body: [UInt8]) -> Meaning {
        let answer = try? JSONValue(json: body)
        if [422, 500, 503].contains(status), let reason = answer?["results"]?.array?.first?["error"]?.string {
            // The words are for former builds, which have no codes.
            let code = answer?["code"]?.string
            if code == "outcome_unknown"
                || ["rusqlite: disk I/O error", "the answer under the idempotency key"].contains(where: reason.hasPrefix)
            {
                return .open(reason: "the agent's storage has failed: \(reason)")
            }
            let isOfStatement = reason.hasPrefix("rusqlite: ") && (reason.contains("no such ") || reason.contains("constraint failed"))
            return status == 422 || status == 500 && (code == "statement_failed" || isOfStatement) ? .verdict : .notRun
        }
        let isShed = status == 503 && (body.starts(with: "max concurrency".utf8) || body.starts(with: "too many".utf8))
        return isShed || (300..<500).contains(status) ? .notRun : .open(reason: "something between here and the agent answered \(status)")
    }
}
