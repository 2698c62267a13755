import PatinaJSON
import PatinaWeb

/// Why a request to an agent failed. The description names the request, the agent, the cause and the next step.
public enum AgentClientError: Error, Hashable, Sendable, CustomStringConvertible {
    /// The client could not connect, so the request was not sent.
    case unreachable(request: String, reason: String)
    /// The connection broke or timed out before the response was complete. The outcome of a transaction is unknown.
    case broken(request: String, reason: String)
    /// The agent responded with an error. `reason` is its message, such as `no such table: notes`. `status` is the HTTP status, which is
    /// 200 if a query failed after its first rows.
    case refused(request: String, status: Int, reason: String)
    /// A stream cannot resume, so the data must be read again. For a transaction: it committed, but its returned rows are unavailable.
    case lost(request: String, reason: String)
    /// The response is not one that an agent sends.
    case malformed(request: String, reason: String)
    /// The caller made a mistake, such as an invalid URL, an unknown column or the wrong type for a value.
    case misuse(String)
    /// The task was cancelled.
    case cancelled

    /// Whether the request may succeed later or at another agent: the connection failed, or the agent is overloaded or shutting down.
    public var isTemporary: Bool {
        switch self {
        case .unreachable, .broken: true
        case .refused(_, let status, _): 502...504 ~= status
        case .lost, .malformed, .misuse, .cancelled: false
        }
    }

    public var description: String {
        switch self {
        case .unreachable(let request, let reason):
            "\(request): the agent cannot be reached (\(reason)). Is it running, and is this its api.bind_addr?"
        case .broken(let request, let reason):
            "\(request): \(reason). Try again; a transaction may have been committed"
        case .refused(let request, let status, let reason):
            status == 200
                ? "\(request): the query failed after its first rows: \(reason)"
                : "\(request): \(status), \(reason.isEmpty ? "no reason given" : Self.shown(reason))\(Self.advice(status))"
        case .lost(let request, let reason) where request.hasSuffix(Self.transactionsPath):
            "\(request): the transaction is committed, but its rows are gone: \(reason). Do not send it again: read them from the table"
        case .lost(let request, let reason):
            "\(request): the stream cannot resume: \(reason). Start a new one, or pass `restart: true`"
        case .malformed(let request, let reason):
            "\(request): the response is not from an agent: \(reason). Is this the URL of its HTTP API?"
        case .misuse(let reason): reason
        case .cancelled: "the request was aborted because its task was cancelled"
        }
    }

    private static func advice(_ status: Int) -> String {
        switch status {
        case 401: ". Give the client the agent's token: AgentClient(url, token: …)"
        case 403: ". `patina token list` shows what the token may do"
        case 404: ". Is this the URL of an agent's HTTP API?"
        case 503: ". Try again later, or ask another agent"
        default: ""
        }
    }
}

extension AgentClientError {
    /// The cause alone, without the request and the advice.
    var reason: String {
        switch self {
        case .unreachable(_, let reason), .broken(_, let reason), .lost(_, let reason), .malformed(_, let reason), .misuse(let reason):
            reason
        case .refused(_, let status, let reason): "\(status) \(Self.shown(reason))"
        case .cancelled: description
        }
    }

    init(_ error: HTTPClientError, _ place: String) {
        switch error {
        case .unsendable(let reason): self = .misuse("this request cannot be sent: \(reason)")
        case .unreachable(let reason): self = .unreachable(request: place, reason: reason)
        case .refused where error.mayFollowRequest:
            self = .broken(request: place, reason: error.description)
        case .refused:
            let advice =
                "The agent's certificate must match the host name and be signed by the CA in ca_file under [api.tls], or by "
                + "one that the system trusts; api.uds_path needs no certificates"
            self = .unreachable(request: place, reason: "\(error). \(advice)")
        case .timedOut, .cutOff: self = .broken(request: place, reason: error.description)
        case .cancelled: self = .cancelled
        case .malformed, .tooLong: self = .malformed(request: place, reason: error.description)
        }
    }

    /// An agent's text without the prefix that it keeps for programs that were written for Corrosion.
    static func shown(_ reason: String) -> String { String(reason.trimmingPrefix("rusqlite: ")) }

    /// The error for an unsuccessful response. Agents give the reason as plain text, as `{"error":…}`, or for a transaction as
    /// `{"results":[{"error":…}]}`.
    static func refusal(_ head: ClientResponseHead, _ body: [UInt8], _ place: String) -> AgentClientError {
        var reason = String(decoding: body.prefix(2_000), as: UTF8.self)
        while reason.last?.isWhitespace ?? false { reason.removeLast() }
        if let answer = try? JSONValue(json: body) {
            reason = answer["error"]?.string ?? answer["results"]?.array?.lazy.compactMap { $0["error"]?.string }.first ?? reason
        }
        return .refused(request: place, status: head.status, reason: reason)
    }
}

/// Classifies TLS failures by GnuTLS's own descriptions.
extension HTTPClientError {
    /// Unlike certificate errors, these TLS alerts can arrive after the server has read the request.
    fileprivate var mayFollowRequest: Bool {
        guard case .refused(let reason) = self else { return false }
        return reason.hasSuffix("Internal error") || reason.hasSuffix("Bad record MAC")
    }

    /// The two sides rejected each other's TLS settings, so a retry cannot help. False if the connection only closed during the handshake.
    var isTLSMismatch: Bool {
        guard case .refused(let reason) = self, !mayFollowRequest else { return false }
        return !["terminated", "pull function", "push function"].contains { reason.contains($0) }
    }
}

extension AgentClientError {
    /// The only request whose outcome matters when its response is lost.
    static let transactionsPath = "/v1/transactions"
}
