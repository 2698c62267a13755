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
        let lacking = tables.first { !(self == .follow ? rights.maySubscribe($0) : rights.mayRead($0)) }
        return lacking.map { .error(403, "the token \(rights.name) lacks the right \(rawValue) for \($0.prefix(255))") }
    }
}

extension APIHandler {
    /// SQL access with the rights of the request's sender.
    func sql(for call: Route.Call) -> any SQLAccess { call.bearer.map { backend.sql(for: .named($0)) } ?? unrestrictedSQL }
}
