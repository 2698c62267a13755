import PatinaAccess
import PatinaJSON
import PatinaProtocol
import PatinaStore
import PatinaTrust

/// An admin command for `patina join-token` and `patina init join`.
public enum AdminJoinCommand: Hashable, Sendable {
    case createToken(seconds: Int, isSingleUse: Bool, isEphemeral: Bool, servers: [String])
    case listTokens
    case revokeToken(id: String)
    /// Reports what `/v1/ready` does, without needing an API token, and whether the running agent has a CA or was removed.
    case ready

    /// The lifetime of a token, in seconds: up to ten years.
    package static let lifetimes = 1...(3_650 * 86_400)
    /// How long a change waits for the other members to store it.
    private static let confirmation = Duration.seconds(3)

    /// Returns nil unless `tag` is known and has valid content.
    init?(tag: String, _ content: JSONValue) {
        switch tag {
        case "ListTokens": self = .listTokens
        case "Ready": self = .ready
        case "RevokeToken":
            guard let id = content["id"]?.string else { return nil }
            self = .revokeToken(id: id)
        case "CreateToken":
            let given = content["servers"]?.array ?? []
            let servers = given.compactMap(\.string).filter { HostAndPort($0) != nil }
            guard let seconds = content["ttl_secs"]?.integer.map(Int.init), Self.lifetimes.contains(seconds), servers.count == given.count
            else { return nil }
            self = .createToken(
                seconds: seconds, isSingleUse: content["single_use"] == .boolean(true), isEphemeral: content["ephemeral"] == .boolean(true),
                servers: servers)
        default: return nil
        }
    }

    var json: JSONValue {
        switch self {
        case .listTokens: return .string("ListTokens")
        case .ready: return .string("Ready")
        case .revokeToken(let id): return .members(("RevokeToken", .members(("id", .string(id)))))
        case .createToken(let seconds, let isSingleUse, let isEphemeral, let servers):
            let arguments = JSONValue.members(
                ("ttl_secs", .integer(Int64(seconds))), ("single_use", .boolean(isSingleUse)), ("ephemeral", .boolean(isEphemeral)),
                ("servers", .array(servers.map { .string($0) })))
            return .members(("CreateToken", arguments))
        }
    }

    /// - Parameter service: nil if the agent has no CA.
    func answer(by node: any NodeAccess, _ service: JoinService?) async -> [AdminResponse] {
        if self != .ready, self != .listTokens, node.wasRemoved { return [.hostWasRemoved] }
        do {
            return [.json(try await document(node, service)), .success]
        } catch let error as SetupError {
            return [.failure(error.description, code: error.code)]
        } catch {
            return [.failure("\(error)", code: (error as? StoreError)?.code ?? .commandFailed)]
        }
    }

    private func document(_ node: any NodeAccess, _ service: JoinService?) async throws -> JSONValue {
        func joining() throws(SetupError) -> JoinService {
            guard let service else {
                throw SetupError("this host has no CA (gossip.tls.ca_file): `patina init cluster` creates a cluster with one")
            }
            return service
        }
        switch self {
        case .ready:
            return .members(
                ("ready", .boolean(node.availability.current.isReady)), ("has_ca", .boolean(service != nil)),
                ("removed", .boolean(node.wasRemoved)))
        case .listTokens:
            let now = try joining().now
            let tokens = try await joining().tokens().map { token in
                JSONValue.object(Self.fields(of: token, now: now).map { JSONValue.Member($0.0, $0.1) })
            }
            return .members(("tokens", .array(tokens)))
        case .createToken(let seconds, let isSingleUse, let isEphemeral, let servers):
            let options = JoinToken.Options(isSingleUse ? [.singleUse] : []).union(isEphemeral ? [.ephemeral] : [])
            let (token, record, changes) = try await joining().makeToken(
                options, seconds: seconds, servers: servers.compactMap { HostAndPort($0) })
            let change = try await ClusterChange.write(changes, at: node, wait: isSingleUse ? .zero : Self.confirmation)
            let named = JSONValue.array(token.servers.map { .string($0.description) })
            return change.document([("token", .string(token.text)), ("servers", named)] + Self.fields(of: record, now: record.created))
        case .revokeToken(let id):
            let now = try joining().now
            let (token, changes) = try await joining().revocation(ofToken: id)
            return try await ClusterChange.write(changes, at: node, wait: Self.confirmation).document(Self.fields(of: token, now: now))
        }
    }

    private static func fields(of token: JoinTokenRecord, now: Int) -> [(String, JSONValue)] {
        [
            ("id", .string(token.id)), ("state", .string(token.state(at: now))),
            ("expires", .string(minuteText(unixTime: token.expires))),
            ("expires_at", .integer(Int64(token.expires))), ("single_use", .boolean(token.options.contains(.singleUse))),
            ("ephemeral", .boolean(token.options.contains(.ephemeral))), ("created_by", .string(token.issuerName)),
        ]
    }
}
