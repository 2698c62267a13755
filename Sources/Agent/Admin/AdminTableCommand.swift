import PatinaAccess
import PatinaJSON
import PatinaProtocol
import PatinaStore
import PatinaTOML

/// An admin command that lists, pauses or resumes the replication of tables (`docs/guides/pause-a-table.md`).
public enum AdminTableCommand: Hashable, Sendable {
    case list
    /// Waits up to `wait` seconds, within `waitLimits`, for other members to confirm.
    case pause(String, wait: Int)
    case resume(String, wait: Int)

    /// In seconds. The maximum stays below the client's timeout of one minute.
    public static let waitLimits = 0...50
    /// The default wait in seconds.
    public static let defaultWait = 5

    /// Returns nil unless `tag` is `List`, `Pause` or `Resume` with valid content.
    init?(tag: String, _ content: JSONValue) {
        if tag == "List", content == .null {
            self = .list
            return
        }
        guard tag == "Pause" || tag == "Resume", let name = content["name"]?.string,
            let wait = (content["wait_secs"] ?? .integer(Int64(Self.defaultWait))).integer.map(Int.init), Self.waitLimits.contains(wait)
        else { return nil }
        self = tag == "Pause" ? .pause(name, wait: wait) : .resume(name, wait: wait)
    }

    var json: JSONValue {
        func order(_ tag: String, _ name: String, _ wait: Int) -> JSONValue {
            .members((tag, .members(("name", .string(name)), ("wait_secs", .integer(Int64(wait))))))
        }
        switch self {
        case .list: return .string("List")
        case .pause(let name, let wait): return order("Pause", name, wait)
        case .resume(let name, let wait): return order("Resume", name, wait)
        }
    }

    func answer(by node: any NodeAccess) async -> [AdminResponse] {
        do throws(StoreError) {
            switch self {
            case .list: return [.json(.members(("tables", .array(try await node.tableReplication().map(Self.describe))))), .success]
            case .pause(let name, let wait): return try await Self.set(true, name, wait: wait, node)
            case .resume(let name, let wait): return try await Self.set(false, name, wait: wait, node)
            }
        } catch {
            return [.failure(error.description, code: error.code)]
        }
    }

    private static func set(
        _ isPaused: Bool, _ name: String, wait: Int, _ node: any NodeAccess
    ) async throws(StoreError) -> [AdminResponse] {
        let names = try await node.tableReplication().map(\.name)
        guard let table = names.first(where: { folded($0) === folded(name) }) else {
            let shown = String(name.prefix(200))
            let advice = Spelling.nearest(to: folded(shown), among: names.map(folded)).map { "did you mean '\($0)'?" }
            return [.failure("there is no replicated table '\(shown)': \(advice ?? "`patina table list` shows them")", code: .noSuchTable)]
        }
        let members = await node.snapshot(including: .members)?.members ?? []
        let host = members.first { $0.record.actor == node.actor }.map { $0.attributes.host ?? "\($0.record.address)" }
        let version = try await node.setPaused(isPaused, table: table, host: host ?? "\(node.actor)")
        let change = await ClusterChange(confirming: version, needing: .pauses, at: node, wait: .seconds(wait))
        return [.json(change.document([("table", .string(table)), ("paused", .boolean(isPaused))])), .success]
    }

    private static func describe(_ table: TableReplication) -> JSONValue {
        let (state, pause): (String, TablePause?) =
            switch table.state {
            case .flowing: ("flowing", nil)
            case .paused(let pause): ("paused", pause)
            case .resuming: ("resuming", nil)
            }
        return .members(
            ("name", .string(table.name)), ("state", .string(state)), ("since", pause.map { .string($0.sinceText) } ?? .null),
            ("by", pause.map { .string($0.host) } ?? .null), ("waiting_transactions", .integer(Int64(table.waitingVersions))),
            ("waiting_bytes", .integer(Int64(table.waitingBytes))), ("more_at_writers", .boolean(table.isOverflown)))
    }
}
