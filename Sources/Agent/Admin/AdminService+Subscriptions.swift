import PatinaAccess
import PatinaFeeds
import PatinaJSON
import PatinaProtocol
import PatinaStore

/// The admin commands for subscriptions.
extension AdminService {
    func subscriptions() async -> [AdminResponse] {
        await administering { node throws(StoreError) in
            let entries = try await node.subscriptionSummaries().summaries.map { summary in
                JSONValue.members(
                    ("id", .string(summary.id.description)), ("hash", .string(summary.hashText)), ("sql", .string(summary.line)),
                    ("ms_per_sec_cost", .milliseconds(summary.costPerSecond)))
            }
            return [.json(.array(entries)), .success]
        }
    }

    func subscription(hash: String?, id: ActorID?) async -> [AdminResponse] {
        guard hash != nil || id != nil else { return [.failure("specify hash or id for subscription", code: .badRequest)] }
        return await administering { node throws(StoreError) in
            let (summaries, file) = try await node.subscriptionSummaries()
            let found = summaries.first {
                hash == nil ? ([$0.id] + $0.ids).contains { $0.description == id?.description } : $0.hashText == hash
            }
            guard let found else { return [.failure("unknown subscription hash or id", code: .notFound)] }
            let document = JSONValue.members(
                ("id", .string(found.id.description)), ("hash", .string(found.hashText)), ("path", file.map(JSONValue.string) ?? .null),
                ("last_change_id", .unsigned(found.lastChange)), ("original_query", .string(found.line)),
                ("statements", .array(found.runs.map { .members(($0.table, .string($0.sql))) })),
                ("ms_per_sec_cost", .milliseconds(found.costPerSecond)))
            return [.json(document), .success]
        }
    }
}

extension SubscriptionSummary {
    /// The query's hash, as the header `corro-query-hash` shows it.
    fileprivate var hashText: String {
        let digits = String(hash, radix: 16)
        return String(repeating: "0", count: 16 - digits.count) + digits
    }

    /// The query on one line, without indentation.
    fileprivate var line: String {
        sql.split(whereSeparator: \.isNewline).map { line in
            var rest = line.drop(while: \.isWhitespace)
            while rest.last?.isWhitespace == true { rest.removeLast() }
            return rest
        }.joined(separator: " ")
    }
}
