import PatinaCore
import PatinaWeb

/// Blocking calls for the CLI. They use one agent and do not retry.
extension AgentClient {
    /// Sends the request and blocks until the response is complete.
    package func wait<Answer>(for call: AgentCall<Answer>) throws(AgentClientError) -> Answer {
        let request = try call.request.get()
        let (response, place) = try send(request)
        return try call.read(response.head, try response.whole(place), place)
    }

    /// The blocking form of `query`.
    package func rows(of statement: Statement, timeout: Duration? = nil) throws(AgentClientError) -> BlockingRows {
        var code: ErrorCode?
        return try rows(of: statement, timeout: timeout, code: &code)
    }

    /// Like `rows(of:timeout:)`, with the agent's code if it refuses the query.
    ///
    /// - Parameter watch: the id of the watch whose snapshot it reads.
    package func rows(
        of statement: Statement, timeout: Duration?, watch: String? = nil, code: inout ErrorCode?
    ) throws(AgentClientError) -> BlockingRows {
        var request = try AgentRequest.query(statement, timeout: timeout)
        if let watch { request.parameters.append("watch=\(watch)") }
        let (response, place) = try send(request)
        code = response.head.errorCode
        guard response.head.status == 200 else { throw .refusal(response.head, try response.whole(place), place) }
        return try BlockingRows(response, place)
    }

    /// The blocking form of `changes`. It does not reconnect.
    package func changeLines(after last: UInt64?, tables: [String]) throws(AgentClientError) -> ChangeLines {
        let (response, place) = try send(ChangeCursor.request(after: last, tables: tables))
        guard response.head.status == 200 else { throw .refusal(response.head, try response.whole(place), place) }
        return ChangeLines(response, place)
    }

    private func send(_ request: AgentRequest) throws(AgentClientError) -> (BlockingResponse, String) {
        let place = place(of: request, at: 0)
        var failure: HTTPClientError?
        do throws(HTTPClientError) {
            for endpoint in try agents.urls[0].blockingEndpoints() {
                do throws(HTTPClientError) {
                    var client = HTTPClient(endpoint, timeout: timeout)
                    client.connectTimeout = min(connectTimeout, timeout)
                    return (try client.send(encoded(request, at: 0, token: token)), place)
                } catch {
                    guard case .unreachable = error else { throw error }
                    // The first address is the preferred one, so its error is reported.
                    failure = failure ?? error
                }
            }
        } catch {
            failure = error
        }
        throw AgentClientError(failure ?? .unreachable(reason: "the host has no address"), place)
    }
}

extension BlockingResponse {
    func line(_ place: String) throws(AgentClientError) -> [UInt8]? {
        do throws(HTTPClientError) { return try nextLine() } catch { throw AgentClientError(error, place) }
    }

    fileprivate func whole(_ place: String) throws(AgentClientError) -> [UInt8] {
        do throws(HTTPClientError) { return try collect() } catch { throw AgentClientError(error, place) }
    }
}
