import PatinaCore
import PatinaWeb

/// For the command line, whose threads do one thing at a time. They ask one agent, once.
extension AgentClient {
    /// Sends the request and blocks the calling thread until the answer is there.
    package func wait<Answer>(for call: AgentCall<Answer>) throws(AgentClientError) -> Answer {
        let request = try call.request.get()
        let (response, place) = try send(request)
        return try call.read(response.head, try response.whole(place), place)
    }

    /// As `query`.
    package func rows(of statement: Statement, timeout: Duration? = nil) throws(AgentClientError) -> BlockingRows {
        let (response, place) = try open(.query(statement, timeout: timeout))
        return try BlockingRows(response, place)
    }

    /// As `changes`, but ends with the connection.
    package func changeLines(after last: UInt64?, tables: [String]) throws(AgentClientError) -> ChangeLines {
        let (response, place) = try open(ChangeCursor.request(after: last, tables: tables))
        return ChangeLines(response, place)
    }

    private func open(_ request: AgentRequest) throws(AgentClientError) -> (BlockingResponse, String) {
        let (response, place) = try send(request)
        guard response.head.status == 200 else { throw .refusal(response.head, try response.whole(place), place) }
        return (response, place)
    }

    private func send(_ request: AgentRequest) throws(AgentClientError) -> (BlockingResponse, String) {
        let place = place(of: request, at: 0)
        var failure: HTTPClientError?
        do throws(HTTPClientError) {
            for endpoint in try agents.urls[0].blockingEndpoints() {
                do throws(HTTPClientError) {
                    var client = HTTPClient(endpoint, timeout: timeout)
                    client.patience = min(connectTimeout, timeout)
                    return (try client.send(encoded(request, at: 0, token: token)), place)
                } catch {
                    guard case .unreachable = error else { throw error }
                    // The first address is the best, and so is its reason.
                    failure = failure ?? error
                }
            }
        } catch {
            failure = error
        }
        throw AgentClientError(failure ?? .unreachable(reason: "it has no address"), place)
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
