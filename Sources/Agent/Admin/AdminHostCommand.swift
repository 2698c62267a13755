import PatinaJSON
import PatinaProtocol

/// An admin command that removes or forgets a host, or lists the removed hosts (`docs/guides/hosts.md`).
public enum AdminHostCommand: Hashable, Sendable {
    case remove(HostRemovalRequest)
    case listRemoved
    case forget(name: String, prunes: Bool)

    /// Returns nil unless `tag` is `Remove`, `Removed` or `Forget` with valid content.
    init?(tag: String, _ content: JSONValue) {
        if tag == "Removed", content == .null {
            self = .listRemoved
            return
        }
        guard let name = content["name"]?.string, !name.isEmpty else { return nil }
        if tag == "Forget", case .boolean(let prunes) = content["prune"] ?? .boolean(false) {
            self = .forget(name: name, prunes: prunes)
            return
        }
        guard tag == "Remove", case .boolean(let isForced) = content["force"] ?? .boolean(false),
            let texts = (content["keys"] ?? .array([])).array,
            let wait = (content["wait_secs"] ?? .integer(Int64(AdminTableCommand.defaultWait))).integer.map(Int.init),
            AdminTableCommand.waitLimits.contains(wait)
        else { return nil }
        let keys = texts.compactMap { $0.string.flatMap { PublicKeyID($0) } }
        guard keys.count == texts.count, keys.count <= HostRemovalRequest.keyLimit else { return nil }
        self = .remove(HostRemovalRequest(name: name, isForced: isForced, keys: keys, wait: wait))
    }

    var json: JSONValue {
        switch self {
        case .listRemoved: return .string("Removed")
        case .forget(let name, let prunes): return .members(("Forget", .members(("name", .string(name)), ("prune", .boolean(prunes)))))
        case .remove(let request):
            let fields = JSONValue.members(
                ("name", .string(request.name)), ("force", .boolean(request.isForced)), ("keys", .keys(request.keys)),
                ("wait_secs", .integer(Int64(request.wait))))
            return .members(("Remove", fields))
        }
    }
}

/// The arguments of `patina cluster remove`.
public struct HostRemovalRequest: Hashable, Sendable {
    /// The maximum number of keys that an operator can add.
    package static let keyLimit = 8

    /// A host name, an address or an actor ID.
    let name: String
    /// The host may be alive.
    let isForced: Bool
    /// Keys to revoke in addition to those that the node knows.
    let keys: [PublicKeyID]
    /// The seconds to wait for confirmations.
    let wait: Int

    package init(name: String, isForced: Bool = false, keys: [PublicKeyID] = [], wait: Int = AdminTableCommand.defaultWait) {
        (self.name, self.isForced, self.keys, self.wait) = (name, isForced, keys, wait)
    }
}

extension JSONValue {
    static func keys(_ keys: [PublicKeyID]) -> JSONValue { .array(keys.map { .string($0.description) }) }
}
