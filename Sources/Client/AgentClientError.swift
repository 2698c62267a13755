import PatinaJSON
import PatinaWeb

/// Why the agent gave no result. The text says what was asked of which agent, what happened, and what to do.
public enum AgentClientError: Error, Hashable, Sendable, CustomStringConvertible {
    /// There was no connection to the agent: the request was not sent.
    case unreachable(request: String, reason: String)
    /// The connection broke, or time ran out, before the answer was whole. Nobody knows whether a transaction was committed.
    case broken(request: String, reason: String)
    /// The agent will not, or cannot, do what it was asked. `reason` is what it said, such as `no such table: notes`; `status` is that of
    /// HTTP: 200 when a query failed after its first rows.
    case refused(request: String, status: Int, reason: String)
    /// A stream cannot go on where it was: what the program knows of the data may be outdated, and has to be read anew. Of a
    /// transaction: it is committed, and the rows that it returned are gone.
    case lost(request: String, reason: String)
    /// What came is not what an agent says.
    case malformed(request: String, reason: String)
    /// The program asked for something that cannot be: a URL that is none, a column that is not in the row, a value of another type.
    case misuse(String)
    /// The task was cancelled.
    case cancelled

    /// Whether the same request may succeed later, or at another agent: there is no connection, too much was asked at once, or the agent is
    /// ending.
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
            "\(request): \(reason). Ask again; a transaction may have been committed"
        case .refused(let request, let status, let reason):
            status == 200
                ? "\(request): the query failed after its first rows: \(reason)"
                : "\(request): \(status), \(reason.isEmpty ? "no reason given" : reason)\(Self.advice(status))"
        case .lost(let request, let reason) where request.hasSuffix(AgentRequest.transactions):
            "\(request): the transaction is committed, but its rows are gone: \(reason). Do not send it again: read them from the table"
        case .lost(let request, let reason):
            "\(request): the stream cannot go on where it was: \(reason). Begin anew, or let `restart: true` do so"
        case .malformed(let request, let reason): "\(request): this is no answer of an agent: \(reason). Is it the URL of its HTTP API?"
        case .misuse(let reason): reason
        case .cancelled: "the request was given up because its task was cancelled"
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
    /// What happened, without the request and without advice.
    var reason: String {
        switch self {
        case .unreachable(_, let reason), .broken(_, let reason), .lost(_, let reason), .malformed(_, let reason), .misuse(let reason):
            reason
        case .refused(_, let status, let reason): "\(status) \(reason)"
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
                "Its certificate must name the host that is called, and come from the authority in ca_file under [api.tls] of the "
                + "configuration, or from one that the system trusts; api.uds_path does without certificates"
            self = .unreachable(request: place, reason: "\(error). \(advice)")
        case .timedOut, .cutOff: self = .broken(request: place, reason: error.description)
        case .cancelled: self = .cancelled
        case .malformed, .tooLong: self = .malformed(request: place, reason: error.description)
        }
    }

    /// What an answer without success means. Agents say why in text, in `{"error":…}` or, of a transaction, in `{"results":[{"error":…}]}`.
    static func refusal(_ head: ClientResponseHead, _ body: [UInt8], _ place: String) -> AgentClientError {
        var reason = String(decoding: body.prefix(2_000), as: UTF8.self)
        while reason.last?.isWhitespace ?? false { reason.removeLast() }
        if let answer = try? JSONValue(json: body) {
            reason = answer["error"]?.string ?? answer["results"]?.array?.lazy.compactMap { $0["error"]?.string }.first ?? reason
        }
        return .refused(request: place, status: head.status, reason: reason).with(head.errorCode)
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
