import PatinaAccess
import PatinaStore
import PatinaWeb

/// The right that a named token needs to call a route at all. The node checks the individual tables later.
enum RoutePermission: String {
    case anyToken = "any token"
    case read, write, follow, administer

    /// Nil if the token has the right.
    func refusal(of rights: Rights) -> Response? {
        // An administrator may always use the node's internal tables.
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

    /// The same check for tables that a request names outside SQL. The result does not reveal whether they exist.
    func refusal(of rights: Rights, tables: [String]) -> Response? {
        guard !(self == .follow ? rights.subscribesToAll : rights.readsEverything) else { return nil }
        let lacking = tables.first { !(self == .follow ? rights.maySubscribe($0) : rights.mayRead($0)) }
        return lacking.map { .error(403, "the token \(rights.name) lacks the right \(rawValue) for \($0.prefix(255))") }
    }
}

extension APIHandler {
    /// SQL access with the rights of the request's sender.
    func sql(for call: Route.Call) -> any SQLAccess { call.bearer.map { backend.sql(for: .named($0)) } ?? unrestrictedSQL }
}
