import PatinaJSON
import PatinaProtocol
import PatinaWeb

/// Sends a transaction until it is known what became of it. `docs/failures.md` has every way in which that can end.
extension AgentClient {
    func transact(_ statements: [Statement], _ options: ExecuteOptions) async throws(AgentClientError) -> TransactionReply {
        let call = AgentCall.execute(statements, options, blobs: .base64)
        let request = try call.request.get()
        let patience = options.patience(for: statements.count, atLeast: timeout)
        var attempts = Attempts(self, retries: options.retries, patience: patience)
        var doubt: AgentClientError?
        while true {
            do throws(AgentClientError) {
                let reply = try await attempt(request, call, at: attempts.agent, patience: patience)
                agents.prefer(attempts.agent)
                guard !options.acceptsLostRows, reply.results.contains(where: \.areRowsLost) else { return reply }
                throw .lost(
                    request: place(of: request, at: attempts.agent),
                    reason: "its first answer was lost, and it had returned more rows than an agent keeps")
            } catch {
                switch error {
                // Another agent does not know the key.
                case .broken: (doubt, attempts.isPinned) = (doubt ?? error, true)
                case .lost, .cancelled: throw error
                // The agent has looked for the key before it said so.
                case .refused(_, let status, let reason) where Self.isVerdict(status, reason): throw error
                case .refused, .unreachable, .malformed, .misuse: break
                }
                if try await attempts.goOn(after: error) { continue }
                guard case .broken(let request, let reason)? = doubt, doubt != error else { throw error }
                throw .broken(request: request, reason: "\(reason); the last attempt: \(error.reason)")
            }
        }
    }

    /// Whatever leaves open whether it ran is `broken`.
    private func attempt(
        _ request: AgentRequest, _ call: AgentCall<TransactionReply>, at agent: Int, patience: Duration
    ) async throws(AgentClientError) -> TransactionReply {
        do throws(AgentClientError) {
            let (response, place) = try await send(request, to: agent, through: agents.writes, patience: patience)
            let (status, body) = (response.head.status, try await response.whole(place))
            if status >= 500, !Self.isAgents(status, body) {
                throw .broken(request: place, reason: "something between here and the agent answered \(status)")
            }
            if (201..<300).contains(status) { throw .malformed(request: place, reason: "its status is \(status)") }
            return try call.read(status, body, place)
        } catch {
            guard case .malformed(let request, let reason) = error else { throw error }
            throw .broken(request: request, reason: "this is no answer of an agent: \(reason)")
        }
    }

    /// Whether an agent wrote this failure. Proxies answer with any status from 500 on for requests that they have passed on.
    private static func isAgents(_ status: Int, _ body: [UInt8]) -> Bool {
        let answer = try? JSONValue(json: body)
        if status == 500 || status == 503, answer?["results"]?.array?.first?["error"]?.string != nil { return true }
        return status == 503 && (body.starts(with: "max concurrency".utf8) || body.starts(with: "too many".utf8))
    }

    /// A statement failed, or the key is another transaction's. Time may run out before the key is found.
    private static func isVerdict(_ status: Int, _ reason: String) -> Bool {
        status == 500 && reason.hasPrefix("rusqlite: ") && !reason.hasPrefix("rusqlite: interrupted")
    }
}
