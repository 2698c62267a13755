import PatinaAccess
import PatinaIO
import PatinaJSON
import PatinaProtocol
import PatinaStore
import Synchronization

/// The admin command `"ClusterTokens"`, which lists, creates, rotates or revokes the cluster's tokens.
package struct ClusterTokenRequest: Sendable {
    package enum Action: Sendable {
        case list
        case create(TokenGrant)
        case rotate(String)
        case revoke(String)
    }

    static let tag = "ClusterTokens"

    package var action: Action
    /// In seconds: the new secret's lifetime, how long the old ones stay valid, and how long to wait for confirmations.
    package var ttl: Int64?
    package var overlap = TokenTime.defaultOverlap
    package var wait = AdminTableCommand.defaultWait

    package init(_ action: Action) { self.action = action }

    /// Nil if the frame is another command.
    static func content(of frame: [UInt8]) -> JSONValue? { (try? JSONValue(json: frame))?[tag] }

    /// Sends the request to an agent, and returns its answer.
    package func send(to client: AdminClient) async throws -> JSONValue { try await client.ask(json) }

    /// Returns nil for invalid content.
    init?(_ content: JSONValue) {
        switch (content["action"]?.string, content["name"]?.string, TokenGrant(json: content)) {
        case ("list"?, _, _): action = .list
        case ("create"?, _, let grant?): action = .create(grant)
        case ("rotate"?, let name?, _): action = .rotate(name)
        case ("revoke"?, let name?, _): action = .revoke(name)
        default: return nil
        }
        if let given = content["ttl_secs"], !given.isNull {
            guard let seconds = given.integer, seconds > 0, TokenTime.periods.contains(seconds) else { return nil }
            ttl = seconds
        }
        guard let overlap = (content["overlap_secs"] ?? .integer(TokenTime.defaultOverlap)).integer, TokenTime.periods.contains(overlap),
            let wait = (content["wait_secs"] ?? .integer(Int64(AdminTableCommand.defaultWait))).integer.map(Int.init),
            AdminTableCommand.waitLimits.contains(wait)
        else { return nil }
        (self.overlap, self.wait) = (overlap, wait)
    }

    var json: JSONValue {
        let (verb, subject): (String, [JSONValue.Member]) =
            switch action {
            case .list: ("list", [])
            case .create(let grant): ("create", grant.members)
            case .rotate(let name): ("rotate", [.init("name", .string(name))])
            case .revoke(let name): ("revoke", [.init("name", .string(name))])
            }
        let options: [JSONValue.Member] = [
            .init("action", .string(verb)), .init("ttl_secs", .maybe(ttl)), .init("overlap_secs", .integer(overlap)),
            .init("wait_secs", .integer(Int64(wait))),
        ]
        return .members((Self.tag, .object(options + subject)))
    }
}

/// Carries out `ClusterTokenRequest`s. Changes run one at a time, so that two commands on one host cannot both create a name.
final class ClusterTokenEditor: Sendable {
    private typealias Outcome = (version: UInt64?, fields: [JSONValue.Member])

    /// How often, and at what interval, a change checks whether this host's listeners have it.
    private static let (loadChecks, loadInterval) = (100, Duration.milliseconds(10))
    /// How often, and at what interval, a change checks whether a host that has just started has caught up.
    private static let (catchUpChecks, catchUpInterval) = (30, Duration.milliseconds(100))

    private let last = Mutex<Task<Outcome, any Error>?>(nil)

    /// - Parameter tokens: nil if this host requires no token.
    func answer(_ content: JSONValue, at node: any NodeAccess, tokens: TokenRegistry?) async -> [AdminResponse] {
        guard let request = ClusterTokenRequest(content) else {
            return [.failure("the content of \(ClusterTokenRequest.tag) is invalid: see Sources/Agent/admin-socket.md", code: .badRequest)]
        }
        do {
            // A token protects nothing on a host that does not require one, so every answer names those hosts.
            let open = await TokenMonitor.openHosts(of: node, includingDown: true)
            let coverage: [JSONValue.Member] = [
                .init("required_here", .boolean(tokens != nil)), .init("open_hosts", .array(open.map { .string($0) })),
            ]
            if case .list = request.action {
                let listed = JSONValue.Member("tokens", .array(try await Self.list(at: node, tokens)))
                return [.json(.object([listed] + coverage)), .success]
            }
            if node.wasRemoved { return [.hostWasRemoved] }
            // A rotation ends only the secrets that this host knows, and it may have missed one while it was down.
            for _ in 0..<Self.catchUpChecks where !(node.availability.mayAnswer && node.availability.current.mayRepair) {
                try? await Task.sleep(for: Self.catchUpInterval)
            }
            let task = last.withLock { last in
                let task = Task { [previous = last] in
                    _ = await previous?.result
                    return try await Self.change(request, at: node)
                }
                last = task
                return task
            }
            let (version, fields) = try await task.value
            for _ in 0..<Self.loadChecks {
                guard await tokens?.isCurrent(at: node) == false else { break }
                try? await Task.sleep(for: Self.loadInterval)
            }
            let change = await ClusterChange(confirming: version, needing: .clusterRecords, at: node, wait: .seconds(request.wait))
            return [.json(change.document((fields + coverage).map { ($0.key, $0.value) })), .success]
        } catch let error as StoreError {
            return [error == .closed ? .shuttingDown : .failure(error.description, code: error.code)]
        } catch {
            return [.failure("\(error)", code: node.availability.mayAnswer ? .badRequest : .unavailable)]
        }
    }

    private static func current(at node: any NodeAccess) async throws -> ClusterTokens {
        guard node.availability.mayAnswer else {
            throw TokenError("this host has not synced with its cluster yet, so it does not know the tokens: retry, or use another host")
        }
        return try await ClusterTokens.read(at: node)
    }

    private static func change(_ request: ClusterTokenRequest, at node: any NodeAccess) async throws -> Outcome {
        let issued: ClusterTokens.Issued
        switch request.action {
        case .list: preconditionFailure("a listing changes nothing")
        case .revoke(let name):
            // An older member must not prevent a revocation. It is already deferring the record of the token.
            let changes = try await current(at: node).revoke(name, now: unixMilliseconds())
            return (try await node.changeClusterRecords(changes), [.init("name", .string(name))])
        case .create(let grant):
            try await ClusterChange.requireClusterRecords(at: node)
            issued = try await current(at: node).create(grant.rights, ttl: request.ttl, now: unixMilliseconds())
        case .rotate(let name):
            try await ClusterChange.requireClusterRecords(at: node)
            issued = try await current(at: node).rotate(name, ttl: request.ttl, overlap: request.overlap, now: unixMilliseconds())
        }
        return (
            try await node.changeClusterRecords(issued.changes), TokenGrant(issued.kept).members + [.init("token", .string(issued.token))]
        )
    }

    /// One entry for each secret, by name. A replaced secret is listed until it expires.
    private static func list(at node: any NodeAccess, _ tokens: TokenRegistry?) async throws -> [JSONValue] {
        let now = unixMilliseconds()
        let secrets = try await current(at: node).secrets.filter { !$0.isReplaced || !$0.token.isExpired(at: now) }
        return secrets.sorted { ($0.token.name, $1.created) < ($1.token.name, $0.created) }.map { secret -> JSONValue in
            let state = secret.token.isExpired(at: now) ? "expired" : secret.isReplaced ? "replaced" : "valid"
            let times: [(String, Int64?)] = [
                ("created", secret.created), ("expires", secret.token.expires), ("last_used_here", tokens?.lastUse(of: secret.token)),
            ]
            let rights = TokenGrant(secret.token).members.filter { $0.key != "expires" }
            return .object(
                rights + [JSONValue.Member("state", .string(state))]
                    + times.map { JSONValue.Member($0.0, .maybe($0.1.map(TokenTime.text))) })
        }
    }
}
