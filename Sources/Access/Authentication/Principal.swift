import PatinaStore

/// The identity on whose behalf a request runs. It decides the request's rights and the name that the write log records.
package enum Principal: Sendable {
    /// No token was required, or the agent itself is acting. Everything is allowed.
    case anonymous
    /// Everything is allowed, and writes are logged under this name.
    case unrestricted(name: String)
    /// The client presented a named token and has that token's rights.
    case named(TokenBearer)

    /// The client presented the shared token, which grants every right.
    package static let sharedToken = Principal.unrestricted(name: Rights.everything.name)

    /// The rights that SQL runs under; nil for `anonymous`.
    package var rights: Rights? {
        switch self {
        case .anonymous: return nil
        case .named(let bearer): return bearer.rights
        case .unrestricted(let name):
            var rights = Rights.everything
            rights.name = name
            return rights
        }
    }
}
