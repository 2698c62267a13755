import PatinaClient
import PatinaCore
import PatinaIO
import PatinaJSON
import PatinaWeb

/// The Consul agent of this host, as far as it is read: its HTTP API.
public struct ConsulAgent: Sendable {
    /// How long an answer may take as a whole, unless the route blocks.
    static let patience: Duration = .seconds(5)
    /// Bytes of one answer.
    private static let answerLimit = 64 << 20

    private let place: AgentURL
    private let token: String?
    private let connections = AsyncHTTPClient()

    /// - Parameters:
    ///   - place: where it listens, with TLS or without. A name is looked up whenever something is asked.
    ///   - token: needed where Consul controls access; nil: none is sent.
    package init(_ place: AgentURL, token: String? = nil) {
        self.place = place
        self.token = token
    }

    /// Its services and checks, as they are in its memory.
    ///
    /// - Throws: also when nothing at all is shown for want of a right: to believe it would be to delete what is hidden.
    func services() async throws(ConsulFault) -> ConsulServices {
        let services = try await answer("/v1/agent/services")
        let members = try object(services)
        if members.isEmpty, services.head.value(of: "x-consul-default-acl-policy")?.lowercased() == "deny" {
            throw ConsulFault(
                token == nil
                    ? "Consul shows its services only to those who have a token: set consul.client.token"
                    : "Consul shows no service to consul.client.token: there is none, or the right to read them is missing "
                        + "(service_prefix \"\", policy \"read\")")
        }
        let checks = try await answer("/v1/agent/checks")
        var shown = ConsulServices(services: members, checks: try object(checks))
        if services.isFiltered { shown.lacksServices(services.path) }
        if checks.isFiltered { shown.lacksChecks(checks.path) }
        return shown
    }

    /// The name by which Consul's servers know this host.
    func nodeName() async throws(ConsulFault) -> String {
        let answer = try await answer("/v1/agent/self")
        let document = JSONValue.object(try object(answer))
        guard let name = document["Config"]?["NodeName"]?.string, !name.isEmpty else { throw fault("has no name for its node") }
        return name
    }

    /// Waits until a list of the catalogue differs from what it was at `index`, or for a minute.
    ///
    /// - Returns: its index now.
    func change(of path: String, after index: UInt64) async throws(ConsulFault) -> UInt64 {
        let answer = try await answer("\(path)?index=\(index)&wait=60s", patience: .seconds(90))
        guard let text = answer.head.value(of: "x-consul-index"), let index = UInt64(text) else { throw fault("has no index for \(path)") }
        return index
    }

    // MARK: Requests

    private struct Answer: Sendable {
        let path: String
        let head: ClientResponseHead
        let body: [UInt8]

        /// Consul says that it has left something out.
        var isFiltered: Bool { head.value(of: "x-consul-results-filtered-by-acls")?.lowercased() == "true" }
    }

    private func answer(_ path: String, patience: Duration = ConsulAgent.patience) async throws(ConsulFault) -> Answer {
        let outcome = OneShot<Result<Answer, HTTPClientError>>()
        let request = Task { outcome.complete(await fetch(path, patience)) }
        // What comes byte by byte is given up too.
        let result = await outcome.wait(atMost: patience)
        request.cancel()
        let answer: Answer
        do throws(HTTPClientError) {
            answer = try (result ?? .failure(Task.isCancelled ? .cancelled : .timedOut)).get()
        } catch {
            throw fault("does not answer: \(error)")
        }
        guard answer.head.status == 200 else {
            let reason = String(decoding: answer.body.prefix(200), as: UTF8.self)
            throw fault("answers \(path) with \(answer.head.status): \(reason.split(separator: "\n").first ?? "")")
        }
        return answer
    }

    private func fetch(_ path: String, _ patience: Duration) async -> Result<Answer, HTTPClientError> {
        var request = ClientRequest("GET", path)
        request.host = place.host
        if let token { request.fields.append(HeaderField("x-consul-token", token)) }
        var failure: HTTPClientError?
        do throws(HTTPClientError) {
            for endpoint in try await place.endpoints() {
                do throws(HTTPClientError) {
                    let response = try await connections.send(request, to: endpoint, timeout: patience)
                    return .success(Answer(path: path, head: response.head, body: try await response.collect(limit: Self.answerLimit)))
                } catch {
                    // Nothing was sent: the name's next address may do.
                    guard case .unreachable = error else { throw error }
                    // The first address is the best, and so is its reason.
                    failure = failure ?? error
                }
            }
        } catch {
            failure = error
        }
        return .failure(failure ?? .unreachable(reason: "it has no address"))
    }

    private func object(_ answer: Answer) throws(ConsulFault) -> [JSONValue.Member] {
        guard case .object(let members)? = try? JSONValue(json: answer.body) else {
            throw fault("answers \(answer.path) with something that is no JSON object")
        }
        return members
    }

    private func fault(_ reason: String) -> ConsulFault { ConsulFault("Consul at \(place) \(reason)") }
}

/// Why services could not be copied, as a sentence for whoever looks after the host.
public struct ConsulFault: Error, Hashable, Sendable, CustomStringConvertible {
    public let description: String

    init(_ description: String) { self.description = description }
}
