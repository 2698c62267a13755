import PatinaJSON
import PatinaProtocol

/// A command of the admin socket. Its JSON form is serde's externally tagged enum, which Corrosion's command line also uses.
public enum AdminCommand: Hashable, Sendable {
    case ping
    /// Switches this connection to a dialect.
    case speak(Dialect)
    /// Reloads and applies the schema files. Destructive changes must be allowed here or in the configuration.
    case reload(allowDestructive: Bool)
    case members
    case membershipStates
    /// Lists every known member, including this node and dead members, as one document each: `id`, `name` and `region` (null if unknown),
    /// `address`, `state` (`alive`, `suspect`, `down`, `left`), `since` (when this node saw it enter that state, in milliseconds since
    /// 1970; null if unknown), `rtt_ms` (null until measured) and `self`. A member known only from before the restart is `down`.
    /// The member's health report follows: see `OverviewHost`.
    case allMembers
    /// One document: `ClusterOverview`.
    case overview
    /// Moves the node to this cluster. The choice survives restarts.
    case setClusterID(UInt16)
    case rejoin
    /// Close the connections to all other nodes.
    case reconnect
    /// Reports the audit's findings. With `begin`, starts a new pass over all rows.
    case audit(begin: Bool)
    /// Reports which versions of each actor this node has and lacks.
    case syncState
    /// Checks that the in-memory version vector matches the stored one.
    case checkBookkeeping
    /// Replaces the in-memory version vector with the stored one.
    case reconcileGaps
    /// Merges a fully buffered version. It is always merged whole, so `chunkSize` is ignored.
    case processBufferedChanges(actor: ActorID, version: UInt64, chunkSize: UInt64)
    /// Reports the local state of one version.
    case actorVersion(actor: ActorID, version: UInt64)
    /// Lists the subscriptions.
    case subscriptions
    /// Describes one subscription, found by its hash or else by its UUID.
    case subscription(hash: String?, id: ActorID?)
    /// Lists this node's peers in the broadcast trees.
    case treeStatistics
    /// Read `gossip.compression.dict_dir` again.
    case reloadDictionaries
    /// Streams a snapshot of the database, without its identity. `AdminSnapshots` describes the format.
    case snapshot
    case service(AdminServiceCommand)
    case table(AdminTableCommand)
    case host(AdminHostCommand)
    case quarantine(AdminQuarantineCommand)
    case capture(AdminCaptureCommand)
    case join(AdminJoinCommand)
    case setLogFilter(String)
    case resetLogFilter

    /// Why a command was not understood.
    public struct Malformed: Error, Hashable, Sendable, CustomStringConvertible {
        public let description: String
    }

    public init(json: [UInt8]) throws(Malformed) {
        let value: JSONValue
        do {
            value = try JSONValue(json: json)
        } catch {
            throw Malformed(description: "the command is not JSON: \(error)")
        }
        // The path of tags, and what the innermost one carries.
        var path: [String] = []
        var content = value
        while path.count < 3 {
            if case .string(let tag) = content {
                path.append(tag)
                content = .null
                break
            }
            guard case .object(let members) = content, members.count == 1, let member = members.first else { break }
            if path.count == 2 { break }
            path.append(member.key)
            content = member.value
            if Self.isComplete(path) { break }
        }
        switch (path.joined(separator: "."), content) {
        case ("Ping", .null): self = .ping
        case ("Dialect.patina", .null): self = .speak(.patina)
        case ("Dialect.corrosion", .null): self = .speak(.corrosion)
        case ("ReloadDicts", .null): self = .reloadDictionaries
        case ("Reload", .null): self = .reload(allowDestructive: false)
        case ("Reload", .object(let members)):
            guard members.count == 1, members[0].key == "allow_destructive", case .boolean(let isAllowed) = members[0].value else {
                throw Malformed(description: "Reload takes {\"allow_destructive\":true} or nothing")
            }
            self = .reload(allowDestructive: isAllowed)
        case ("Cluster.Members", .null): self = .members
        case ("Cluster.MembershipStates", .null): self = .membershipStates
        case ("Cluster.AllMembers", .null): self = .allMembers
        case ("Cluster.Overview", .null): self = .overview
        case ("Cluster.SetId", let number):
            guard let cluster = number.integer.flatMap(UInt16.init(exactly:)) else {
                throw Malformed(description: "Cluster SetId needs a number from 0 to 65535, as in {\"Cluster\":{\"SetId\":3}}")
            }
            self = .setClusterID(cluster)
        case ("Cluster.Rejoin", .null): self = .rejoin
        case ("Cluster.Reconnect", .null): self = .reconnect
        case ("Cluster.Audit", .null): self = .audit(begin: true)
        case ("Cluster.AuditStatus", .null): self = .audit(begin: false)
        case ("Sync.Generate", .null): self = .syncState
        case ("Sync.CheckBookieConsistency", .null): self = .checkBookkeeping
        case ("Sync.ReconcileGaps", .null): self = .reconcileGaps
        case ("Sync.ProcessBufferedChanges", let content):
            let arguments = try AdminArguments(["actor_id", "version", "chunk_size"], in: content, of: "Sync ProcessBufferedChanges")
            self = try .processBufferedChanges(
                actor: arguments.actor("actor_id"), version: arguments.count("version"), chunkSize: arguments.count("chunk_size"))
        case ("Actor.Version", let content):
            let arguments = try AdminArguments(["actor_id", "version"], in: content, of: "Actor Version")
            self = try .actorVersion(actor: arguments.actor("actor_id"), version: arguments.count("version"))
        case ("Subs.List", .null): self = .subscriptions
        case ("Subs.Info", let content):
            let arguments = try AdminArguments(["hash", "id"], in: content, of: "Subs Info")
            self = try .subscription(hash: arguments.optionalText("hash"), id: arguments.optionalActor("id"))
        case ("Plumtree.Stats", .null): self = .treeStatistics
        case ("Snapshot", .null): self = .snapshot
        case (let name, let content) where name.hasPrefix("Service."):
            guard let order = AdminServiceCommand(tag: String(name.dropFirst(8)), content) else {
                throw Malformed(description: "\(name.replacing(".", with: " ")) is not a known command, or an argument is missing")
            }
            self = .service(order)
        case (let name, let content) where name.hasPrefix("Table."):
            guard let order = AdminTableCommand(tag: String(name.dropFirst(6)), content) else {
                throw Malformed(description: "Table takes \"List\", or Pause or Resume with a name, and wait_secs from 0 to 50")
            }
            self = .table(order)
        case (let name, let content) where name == "Cluster.Remove" || name == "Cluster.Removed":
            guard let order = AdminHostCommand(tag: String(name.dropFirst(8)), content) else {
                throw Malformed(description: "Cluster Remove takes a name, and optionally force, up to 8 keys, and wait_secs from 0 to 50")
            }
            self = .host(order)
        case ("Cluster.Forget", let content):
            guard let order = AdminHostCommand(tag: "Forget", content) else {
                throw Malformed(description: "Cluster Forget takes a name, and optionally prune")
            }
            self = .host(order)
        case (let name, let content) where name.hasPrefix("Quarantine."):
            guard let order = AdminQuarantineCommand(tag: String(name.dropFirst(11)), content) else {
                throw Malformed(description: "Quarantine takes \"List\", \"Retry\", or Retry with an id")
            }
            self = .quarantine(order)
        case (let name, let content) where name.hasPrefix("Capture."):
            guard let order = AdminCaptureCommand(tag: String(name.dropFirst(8)), content) else {
                throw Malformed(description: "Capture takes Begin with window_ms from 1000 to 3600000, or Fetch with an id")
            }
            self = .capture(order)
        case (let name, let content) where name.hasPrefix("Join."):
            guard let order = AdminJoinCommand(tag: String(name.dropFirst(5)), content) else {
                throw Malformed(description: "Join takes \"ListTokens\", \"Ready\", CreateToken with ttl_secs, or RevokeToken with an id")
            }
            self = .join(order)
        case ("Log.Reset", .null): self = .resetLogFilter
        case ("Log.Set", let arguments):
            guard let filter = (try? AdminArguments(["filter"], in: arguments, of: "Log Set").optionalText("filter")) ?? nil else {
                throw Malformed(description: "Log Set needs a filter, as in {\"Log\":{\"Set\":{\"filter\":\"debug\"}}}")
            }
            self = .setLogFilter(filter)
        case (let name, _):
            let shown = name.isEmpty ? "the frame" : "\"\(name.replacing(".", with: " ").prefix(100))\""
            throw Malformed(description: "\(shown) is not a known command")
        }
    }

    /// Tags that carry arguments instead of another tag.
    private static func isComplete(_ path: [String]) -> Bool {
        path.count == 2 || path == ["Ping"] || path == ["Reload"] || path == ["ReloadDicts"]
    }

    public var json: [UInt8] {
        func order(_ group: String, _ tag: String, _ content: JSONValue) -> JSONValue { .members((group, .members((tag, content)))) }
        func text(_ text: String?) -> JSONValue { text.map(JSONValue.string) ?? .null }
        let value: JSONValue =
            switch self {
            case .ping: .string("Ping")
            case .speak(let dialect): .members(("Dialect", .string(dialect.rawValue)))
            case .allMembers: .members(("Cluster", .string("AllMembers")))
            case .overview: .members(("Cluster", .string("Overview")))
            case .setClusterID(let cluster): order("Cluster", "SetId", .integer(Int64(cluster)))
            case .reconcileGaps: .members(("Sync", .string("ReconcileGaps")))
            case .processBufferedChanges(let actor, let version, let size):
                order(
                    "Sync", "ProcessBufferedChanges",
                    .members(("actor_id", .string(actor.description)), ("version", .unsigned(version)), ("chunk_size", .unsigned(size))))
            case .actorVersion(let actor, let version):
                order("Actor", "Version", .members(("actor_id", .string(actor.description)), ("version", .unsigned(version))))
            case .subscriptions: .members(("Subs", .string("List")))
            case .subscription(let hash, let id): order("Subs", "Info", .members(("hash", text(hash)), ("id", text(id?.description))))
            case .treeStatistics: .members(("Plumtree", .string("Stats")))
            case .reloadDictionaries: .string("ReloadDicts")
            case .reload(false): .string("Reload")
            case .reload(true): .members(("Reload", .members(("allow_destructive", .boolean(true)))))
            case .members: .members(("Cluster", .string("Members")))
            case .membershipStates: .members(("Cluster", .string("MembershipStates")))
            case .rejoin: .members(("Cluster", .string("Rejoin")))
            case .reconnect: .members(("Cluster", .string("Reconnect")))
            case .audit(let begin): .members(("Cluster", .string(begin ? "Audit" : "AuditStatus")))
            case .syncState: .members(("Sync", .string("Generate")))
            case .checkBookkeeping: .members(("Sync", .string("CheckBookieConsistency")))
            case .snapshot: .string("Snapshot")
            case .service(let order): .members(("Service", order.json))
            case .table(let order): .members(("Table", order.json))
            case .host(let order): .members(("Cluster", order.json))
            case .quarantine(let order): .members(("Quarantine", order.json))
            case .capture(let order): .members(("Capture", order.json))
            case .join(let order): .members(("Join", order.json))
            case .setLogFilter(let filter): .members(("Log", .members(("Set", .members(("filter", .string(filter)))))))
            case .resetLogFilter: .members(("Log", .string("Reset")))
            }
        return value.json()
    }
}

/// One frame of the response to an admin command. The response ends with the first `success` or `failure`.
public enum AdminResponse: Hashable, Sendable {
    case log(level: String, message: String)
    /// `code` is nil only in a decoded response that had none.
    case failure(String, code: ErrorCode? = nil)
    case success
    case json(JSONValue)

    public init(json: [UInt8]) throws(JSONError) {
        var reader = JSONReader(json)
        let value = try JSONValue(&reader)
        try reader.finish()
        if value == .string("Success") {
            self = .success
        } else if let content = value["Json"] {
            self = .json(content)
        } else if let error = value["Error"] {
            self = .failure(error["msg"]?.string ?? "the agent gave no reason", code: error["code"]?.string.map(ErrorCode.init(rawValue:)))
        } else if let log = value["Log"] {
            self = .log(level: log["level"]?.string ?? "info", message: log["msg"]?.string ?? "")
        } else {
            throw reader.shape("a response must be \"Success\", Json, Error or Log")
        }
    }

    /// - Parameters:
    ///   - timestamp: for `log`, as the nine numbers that Corrosion writes.
    ///   - includesCode: whether a failure has a `code` field, which Corrosion's responses lack.
    func json(timestamp: [Int64] = [], includesCode: Bool = false) -> [UInt8] {
        let value: JSONValue =
            switch self {
            case .success: .string("Success")
            case .json(let content): .members(("Json", content))
            case .failure(let message, let code?) where includesCode:
                .members(("Error", .members(("msg", .string(message)), ("code", .string(code.rawValue)))))
            case .failure(let message, _): .members(("Error", .members(("msg", .string(message)))))
            case .log(let level, let message):
                .members(
                    (
                        "Log",
                        .members(
                            ("level", .string(level)), ("msg", .string(message)), ("ts", .array(timestamp.map { .integer($0) })))
                    ))
            }
        return value.json()
    }
}

/// The codes that only the admin socket sends.
extension ErrorCode {
    /// A file or setting that the command reads is missing or invalid.
    static let invalidConfiguration = ErrorCode(rawValue: "invalid_configuration")
}
