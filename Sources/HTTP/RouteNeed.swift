import PatinaAccess
import PatinaStore
import PatinaWeb

/// What a route demands of a named token before anything is looked at. Which tables a request touches is judged by the node.
enum RouteNeed: String {
    case anyToken = "any token"
    case read, write, follow, administer

    /// Nil when it may ask.
    func refusal(of rights: Rights) -> Response? {
        // Who administers may use the node's own tables.
        guard !rights.administers else { return nil }
        let isLacking =
            switch self {
            case .anyToken: false
            case .read: rights.read == .named([])
            case .write: rights.write == .named([])
            case .follow: rights.follow == .named([])
            case .administer: true
            }
        return isLacking ? .error(403, "the token \(rights.name) lacks the right \(rawValue), which this route needs") : nil
    }

    /// The same for tables that a request names outside of SQL. Whether they exist makes no difference.
    func refusal(of rights: Rights, tables: [String]) -> Response? {
        guard !(self == .follow ? rights.followsEverything : rights.readsEverything) else { return nil }
        let lacking = tables.first { !(self == .follow ? rights.mayFollow($0) : rights.mayRead($0)) }
        return lacking.map { .error(403, "the token \(rights.name) lacks the right \(rawValue) for \($0.prefix(255))") }
    }
}

extension APIHandler {
    /// The node as far as the sender of a request may use it.
    func node(for call: Route.Call) -> any AgentBackend {
        guard let rights = call.bearer?.rights else { return backend }
        guard let restricting else { preconditionFailure("a named token was let in although nothing holds it to its rights") }
        return restricting.restricted(to: rights)
    }

    /// Nil when the bearer of a named token may ask a route.
    func refusal(of bearer: TokenBearer, at route: Route) -> Response? {
        guard restricting != nil else { return .error(403, "this node cannot hold the token \(bearer.rights.name) to its rights") }
        return route.need.refusal(of: bearer.rights)
    }
}
