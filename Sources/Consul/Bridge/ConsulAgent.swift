import PatinaClient
import PatinaCore
import PatinaIO
import PatinaJSON
import PatinaWeb

/// A read-only client for the HTTP API of the Consul agent on this host.
public struct ConsulAgent: Sendable {
    /// The timeout for a complete response, except for blocking queries.
    static let timeout: Duration = .seconds(5)
    /// The maximum size of a response.
    private static let answerLimit = 64 << 20

    private let place: AgentURL
    private let token: String?
    private let connections = AsyncHTTPClient()

    /// - Parameters:
    ///   - place: Consul's URL. A host name is resolved for each request.
    ///   - token: the ACL token, if Consul requires one.
    package init(_ place: AgentURL, token: String? = nil) {
        self.place = place
        self.token = token
    }

    /// Fetches the agent's local services and checks.
    ///
    /// - Throws: also if ACLs hide all services, because trusting the empty list would delete their rows.
    func services() async throws(ConsulError) -> ConsulServices {
        let services = try await answer("/v1/agent/services")
        let members = try object(services)
        if members.isEmpty, services.head.value(of: "x-consul-default-acl-policy")?.lowercased() == "deny" {
            throw ConsulError(
                token == nil
                    ? "Consul requires an ACL token to list its services: set consul.client.token"
                    : "Consul lists no services for consul.client.token: either none is registered, or the token lacks read "
                        + "access (service_prefix \"\", policy \"read\")")
        }
        let checks = try await answer("/v1/agent/checks")
        var shown = ConsulServices(services: members, checks: try object(checks))
        if services.isFiltered { shown.lacksServices(services.path) }
        if checks.isFiltered { shown.lacksChecks(checks.path) }
        return shown
    }

    /// The name by which Consul's servers know this host.
    func nodeName() async throws(ConsulError) -> String {
        let answer = try await answer("/v1/agent/self")
        let document = JSONValue.object(try object(answer))
        guard let name = document["Config"]?["NodeName"]?.string, !name.isEmpty else { throw fault("did not report a node name") }
        return name
    }

    /// Runs a blocking query, which returns when the list changes after `index`, or after a minute.
    ///
    /// - Returns: the list's current index.
    func change(of path: String, after index: UInt64) async throws(ConsulError) -> UInt64 {
        let answer = try await answer("\(path)?index=\(index)&wait=60s", timeout: .seconds(90))
        guard let text = answer.head.value(of: "x-consul-index"), let index = UInt64(text) else {
            throw fault("did not report an index for \(path)")
        }
        return index
    }

    // MARK: Requests

    private struct Answer: Sendable {
        let path: String
        let head: ClientResponseHead
        let body: [UInt8]

        /// Consul reports that ACLs filtered the result.
        var isFiltered: Bool { head.value(of: "x-consul-results-filtered-by-acls")?.lowercased() == "true" }
    }

    private func answer(_ path: String, timeout: Duration = ConsulAgent.timeout) async throws(ConsulError) -> Answer {
        let outcome = OneShot<Result<Answer, HTTPClientError>>()
        let request = Task { outcome.complete(await fetch(path, timeout)) }
        // This also times out a response that trickles in.
        let result = await outcome.wait(atMost: timeout)
        request.cancel()
        let answer: Answer
        do throws(HTTPClientError) {
            answer = try (result ?? .failure(Task.isCancelled ? .cancelled : .timedOut)).get()
        } catch {
            throw fault("does not respond: \(error)")
        }
        guard answer.head.status == 200 else {
            let reason = String(decoding: answer.body.prefix(200), as: UTF8.self)
            throw fault("responded to \(path) with status \(answer.head.status): \(reason.split(separator: "\n").first ?? "")")
        }
        return answer
    }

    private func fetch(_ path: String, _ timeout: Duration) async -> Result<Answer, HTTPClientError> {
        var request = ClientRequest("GET", path)
        request.host = place.host
        if let token { request.fields.append(HeaderField("x-consul-token", token)) }
        var failure: HTTPClientError?
        do throws(HTTPClientError) {
            for endpoint in try await place.endpoints() {
                do throws(HTTPClientError) {
                    let response = try await connections.send(request, to: endpoint, timeout: timeout)
                    return .success(Answer(path: path, head: response.head, body: try await response.collect(limit: Self.answerLimit)))
                } catch {
                    // Nothing was sent, so the next address can be tried.
                    guard case .unreachable = error else { throw error }
                    // Report the error of the first, preferred address.
                    failure = failure ?? error
                }
            }
        } catch {
            failure = error
        }
        return .failure(failure ?? .unreachable(reason: "it has no address"))
    }

    private func object(_ answer: Answer) throws(ConsulError) -> [JSONValue.Member] {
        guard case .object(let members)? = try? JSONValue(json: answer.body) else {
            throw fault("responded to \(answer.path) with something other than a JSON object")
        }
        return members
    }

    private func fault(_ reason: String) -> ConsulError { ConsulError("Consul at \(place) \(reason)") }
}

/// Why services could not be synced from Consul, as a message for the operator.
public struct ConsulError: Error, Hashable, Sendable, CustomStringConvertible {
    public let description: String

    init(_ description: String) { self.description = description }
}
