import PatinaAccess
import PatinaWeb

/// Who may ask: the endpoint that a request names, and its bearer token. Applies to every route, and to paths that are none.
struct Authorization: Sendable {
    var endpointName: String?
    var bearerToken: String?
    /// With them a token is demanded, also when there is none.
    var tokens: (any TokenSource)?

    enum Verdict {
        /// It has the token for everything, or none is demanded.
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
        guard let header = given.first else { return isOpen ? .everything : .refused(.unauthorized) }
        let parts = header.split(separator: " ", maxSplits: 1, omittingEmptySubsequences: false)
        // As in Corrosion, also when no token is wanted: a header of another scheme is a mistake.
        guard parts.count == 2, parts[0].lowercased() == "bearer", let token = parts.last?.drop(while: { $0 == " " }), !token.isEmpty else {
            return .refused(.text(400, "the authorization header must be: Bearer TOKEN"))
        }
        if isOpen { return .everything }
        if let bearerToken, Self.isEqual(Array(token.utf8), Array(bearerToken.utf8)) { return .everything }
        return tokens?.bearer(of: String(token)).map { .named($0) } ?? .refused(.unauthorized)
    }

    var isOpen: Bool { bearerToken == nil && tokens == nil }

    /// Takes the same time wherever the difference is.
    private static func isEqual(_ left: [UInt8], _ right: [UInt8]) -> Bool {
        var difference = UInt8(left.count == right.count ? 0 : 1)
        for index in right.indices { difference |= right[index] ^ (index < left.count ? left[index] : 0) }
        return difference == 0
    }
}
