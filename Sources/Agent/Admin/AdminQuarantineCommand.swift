import PatinaAccess
import PatinaJSON
import PatinaProtocol
import PatinaStore

/// An admin command for work that is quarantined because it crashed the agent (`docs/guides/quarantine.md`).
public enum AdminQuarantineCommand: Hashable, Sendable {
    case list
    /// Retries the entry with this id, or all entries.
    case retry(id: String?)

    /// Returns nil unless `tag` is `List` or `Retry` with valid content.
    init?(tag: String, _ content: JSONValue) {
        switch (tag, content) {
        case ("List", .null): self = .list
        case ("Retry", .null): self = .retry(id: nil)
        case ("Retry", .object):
            guard let id = content["id"]?.string else { return nil }
            self = .retry(id: id)
        default: return nil
        }
    }

    var json: JSONValue {
        switch self {
        case .list: .string("List")
        case .retry(let id): id.map { .members(("Retry", .members(("id", .string($0))))) } ?? .string("Retry")
        }
    }

    func answer(by node: any Administration) async -> [AdminResponse] {
        switch self {
        case .list: return [.json(.members(("quarantined", .array(node.quarantinedItems.map(Self.describe))))), .success]
        case .retry(let id):
            do throws(StoreError) {
                let released = try await node.releaseFromQuarantine(id)
                if let id, released.isEmpty {
                    return [
                        .failure("'\(id.prefix(200))' is not quarantined: `patina debug quarantine list` prints the ids", code: .notFound)
                    ]
                }
                return [.json(.members(("retried", .array(released.map(Self.describe))))), .success]
            } catch {
                return [error == .closed ? .shuttingDown : .failure(error.description, code: error.code)]
            }
        }
    }

    private static func describe(_ report: QuarantinedItem) -> JSONValue {
        func text(_ text: String?) -> JSONValue { text.map(JSONValue.string) ?? .null }
        let work = report.work
        return .members(
            ("id", .string(report.id)), ("kind", .string("\(work.kind)")), ("actor", text(work.version?.actor.description)),
            ("version", work.version.map { .unsigned($0.version) } ?? .null), ("table", text(work.table)),
            ("template", text(report.template)), ("cause", .string(report.cause)), ("crashes", .integer(Int64(report.crashes))),
            ("since", .string(report.since)), ("problem", .string(report.problem)))
    }
}
