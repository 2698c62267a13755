import PatinaJSON
import PatinaProtocol
import PatinaStore

/// The part of a `SchemaRollout` that the cluster page shows.
struct RolloutSummary: Sendable {
    /// The most changes that are listed, newest first.
    private static let limit = 20

    private let document: JSONValue

    init(_ rollout: SchemaRollout) { document = rollout.json }

    /// A statement can name any table, and a reason can quote its values, so both are null unless the token may read all tables.
    func json(for rights: Rights) -> JSONValue {
        let changes = document["changes"]?.array ?? []
        let lost = Set((document["lost"]?.array ?? []).compactMap { $0["id"]?.string })
        func restricted(_ text: String?) -> JSONValue { rights.readsEverything ? ClusterOverview.short(text ?? "") : .null }
        let listed = changes.suffix(Self.limit).reversed().map { change -> JSONValue in
            let waiting = (change["waiting"]?.array ?? []).map { host in
                JSONValue.object(host.fields("name", "state") + [JSONValue.Member("reason", restricted(host["reason"]?.string))])
            }
            let details: [JSONValue.Member] = [
                .init("statement", restricted(change["statement"]?.string.map(SchemaStatementText.withoutAnnotations))),
                .init("lost", .boolean(lost.contains(change["id"]?.string ?? ""))), .init("waiting", .array(waiting)),
            ]
            return .object(change.fields("id", "time", "in_force_count", "waiting_count") + details)
        }
        let pending = changes.count { $0["waiting_count"] != .integer(0) }
        let progress: [JSONValue.Member] = [.init("pending_count", .integer(Int64(pending))), .init("changes", .array(listed))]
        return .object(document.fields("shared", "configured", "complete") + progress)
    }
}
