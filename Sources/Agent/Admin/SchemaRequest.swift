import PatinaAccess
import PatinaJSON
import PatinaProtocol
import PatinaStore

/// The admin command `"Schema"`, which inspects and changes the schema (`Sources/Agent/admin-socket.md`).
package enum SchemaRequest: Sendable {
    case show
    case status(findsViolations: Bool)
    case history
    /// Computes the DDL that gives the shared schema the tables of these files.
    case plan([SchemaFile])
    /// Runs DDL in one transaction.
    case execute([String])
    case revert(String, force: Bool)
    /// Lists the next writes that a drop or a conversion had not seen.
    case unseen(after: Int64)
    case dismiss(String)

    static let tag = "Schema"

    /// Nil if the frame is another command.
    static func content(of frame: [UInt8]) -> JSONValue? { (try? JSONValue(json: frame))?[tag] }

    /// Sends the request to an agent, and returns its answer.
    package func send(to client: AdminClient) async throws(AdminClient.Failure) -> JSONValue { try await client.ask(json) }

    /// Returns nil for invalid content.
    init?(_ content: JSONValue) {
        switch content["action"]?.string {
        case "show": self = .show
        case "status": self = .status(findsViolations: content["violations"] == .boolean(true))
        case "history": self = .history
        case "plan":
            guard let given = content["files"]?.array else { return nil }
            let files = given.compactMap { file in file["text"]?.string.map { SchemaFile(path: file["path"]?.string ?? "", text: $0) } }
            guard files.count == given.count else { return nil }
            self = .plan(files)
        case "execute":
            guard let given = content["statements"]?.array, !given.isEmpty, given.allSatisfy({ $0.string != nil }) else { return nil }
            self = .execute(given.compactMap(\.string))
        case "revert":
            guard let id = content["id"]?.string else { return nil }
            self = .revert(id, force: content["force"] == .boolean(true))
        case "unseen": self = .unseen(after: content["after"]?.integer ?? 0)
        case "dismiss":
            guard let id = content["id"]?.string else { return nil }
            self = .dismiss(id)
        default: return nil
        }
    }

    var json: JSONValue {
        func order(_ action: String, _ more: JSONValue.Member...) -> JSONValue {
            .members((Self.tag, .object([JSONValue.Member("action", .string(action))] + more)))
        }
        switch self {
        case .show: return order("show")
        case .status(let findsViolations): return order("status", .init("violations", .boolean(findsViolations)))
        case .history: return order("history")
        case .plan(let files):
            return order("plan", .init("files", .array(files.map { .members(("path", .string($0.path)), ("text", .string($0.text))) })))
        case .execute(let statements): return order("execute", .init("statements", .strings(statements)))
        case .revert(let id, let force): return order("revert", .init("id", .string(id)), .init("force", .boolean(force)))
        case .unseen(let number): return order("unseen", .init("after", .integer(number)))
        case .dismiss(let id): return order("dismiss", .init("id", .string(id)))
        }
    }

    // MARK: In the agent

    static func answer(_ content: JSONValue, at node: any NodeAccess & SchemaAccess) async -> [AdminResponse] {
        guard let request = SchemaRequest(content) else {
            return [.failure("the content of \(tag) is invalid: see Sources/Agent/admin-socket.md", code: .badRequest)]
        }
        do throws(StoreError) {
            return [.json(try await request.document(node)), .success]
        } catch {
            return [error == .closed ? .shuttingDown : .failure(error.description, code: error.code)]
        }
    }

    private func document(_ node: any NodeAccess & SchemaAccess) async throws(StoreError) -> JSONValue {
        switch self {
        case .show:
            let state = try await node.schemaState()
            let tables = state.schema.visibleTables.sorted { folded($0.name) < folded($1.name) }.map { table -> JSONValue in
                .members(
                    ("name", .string(table.name)), ("statements", .strings(table.createStatements(in: state.schema))),
                    ("annotated_statements", .strings(table.readableStatements(in: state.schema))))
            }
            return .members(("shared", .boolean(state.status.isShared)), ("tables", .array(tables)))
        case .status(let findsViolations):
            let state = try await node.schemaState()
            var rollout = SchemaRollout(state, hosts: await ClusterStatusCollector(backend: node).hosts())
            if findsViolations { rollout.violations = try await ConstraintViolations.find(state.violationQueries, at: node) }
            return rollout.json
        case .history:
            return .members(("changes", .array(SchemaRollout(try await Self.sharedState(node), hosts: []).history)))
        case .plan(let files):
            return try SchemaApplyPlan(from: try await Self.sharedState(node), to: files).json
        case .execute(let statements):
            return Self.describe(try await node.sql(for: .anonymous).transact(statements.map { Statement($0) }, timeout: nil))
        case .revert(let id, let force):
            _ = try await Self.sharedState(node)
            return Self.describe(try await node.revertSchemaChange(id, acceptsGaps: force))
        case .unseen(let number):
            _ = try await Self.sharedState(node)
            return .members(("writes", .array(try await node.unseenWrites(after: number).map(Self.describe))))
        case .dismiss(let id):
            _ = try await Self.sharedState(node)
            return .members(("dismissed", .integer(Int64(try await node.dismissUnseenWrites(of: id).results.first?.rowsAffected ?? 0))))
        }
    }

    /// Values are SQL literals, which keep their types and bytes.
    private static func describe(_ write: UnseenWrite) -> JSONValue {
        let (summary, row) = (write.summary, write.row)
        let values = row.map { JSONValue.object(zip($0.columns, $0.values).map { JSONValue.Member($0, .string($1.readableLiteral)) }) }
        return .members(
            ("number", .integer(write.number)), ("change", .string(summary.changeID)),
            ("kind", .string(summary.isConversion ? "conversion" : "drop")), ("table", .string(summary.table)),
            ("column", summary.column.map { .string($0) } ?? .null), ("actor", .string(write.version.actor.description)),
            ("version", .maybe(write.version.version)), ("time", .integer(write.writtenAt)),
            ("key", row.map { .strings($0.key.map(\.readableLiteral)) } ?? .null), ("deleted", .boolean(row?.isDeleted == true)),
            ("values", values ?? .null), ("migration", .boolean(write.isOfMigration)))
    }

    private static func sharedState(_ node: any SchemaAccess) async throws(StoreError) -> SchemaState {
        let state = try await node.schemaState()
        guard !state.status.isShared else { return state }
        let files = "this needs db.schema = \"shared\" on every host; with schema files, edit them and run `patina reload` on each host"
        guard state.isEnabled else { throw StoreError(StoreErrorDetail(.unsupported), files) }
        if let reason = state.refusal { throw StoreError(StoreErrorDetail(.notPossibleNow), reason) }
        return state
    }

    private static func describe(_ outcome: TransactionOutcome) -> JSONValue {
        .members(("version", .maybe(outcome.version)), ("notices", .strings(outcome.results.flatMap(\.notices))))
    }
}
