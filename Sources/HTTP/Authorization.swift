import PatinaAccess
import PatinaWeb

/// Who may ask: the endpoint that a request names, and its bearer token. Applies to every route, and to paths that are none.
struct Authorization: Sendable {
    var endpointName: String?
    var authenticator = Authenticator()

    enum Verdict {
        /// The request has the shared token, or no token is required.
        case everything
        case named(TokenBearer)
        case refused(Response)
    }

    func verdict(on head: RequestHead) -> Verdict {
        if let endpointName, let requested = head.value(of: "x-corrosion-requested-endpoint-name") {
            // What was not UTF-8 has replacement characters by now.
            guard !requested.unicodeScalars.contains("\u{FFFD}") else { return .refused(.empty(400)) }
            guard requested == endpointName else { return .refused(.empty(421)) }
        }
        let given = head.authorization
        guard given.count <= 1 else { return .refused(.text(400, "more than one authorization header")) }
        guard let header = given.first else { return authenticator.isOpen ? .everything : .refused(.unauthorized) }
        // As in Corrosion, a header of another scheme is an error even when no token is required.
        guard let token = Authenticator.bearerToken(in: header) else {
            return .refused(.text(400, "the authorization header must be: Bearer TOKEN"))
        }
        switch authenticator.authenticate(token: token) {
        case .anonymous, .unrestricted: return .everything
        case .named(let bearer): return .named(bearer)
        case nil: return .refused(.unauthorized)
        }
    }
}
