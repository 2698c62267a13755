import PatinaClient
import PatinaCore
import PatinaFeeds
import PatinaIO
import PatinaRhai

/// Runs the queries of a template during rendering.
protocol TemplateDatabase: AnyObject {
    /// Gives up when the rows or the wait exceed the budget.
    func rows(of statement: Statement, within budget: ScriptBudget) throws(TemplateError) -> QueryRows
}

/// Runs the queries of each rendering on one snapshot, and reports when a table that they read has changed since.
final class AgentDatabase: TemplateDatabase {
    /// The agent's own timeout for one row.
    private static let rowTimeout = Duration.seconds(60)
    /// How often a template renders if its agent has no watches.
    private static let unwatchedInterval = Duration.seconds(1)

    private let client: AgentClient
    private let changed: @Sendable () -> Void
    /// Opened by the first query.
    private lazy var watch = AgentWatch(client, changed: changed)
    /// The watch's state at the first query of this rendering.
    private var snapshot: AgentWatch.State?
    /// When to repeat the last rendering even if no change is reported.
    private(set) var pollInterval: Duration?

    init(_ client: AgentClient, changed: @escaping @Sendable () -> Void = {}) { (self.client, self.changed) = (client, changed) }

    /// Call this after each rendering.
    func endSnapshot() {
        defer { snapshot = nil }
        switch snapshot {
        case .open(let id)?:
            do throws(AgentClientError) {
                pollInterval = try client.wait(for: .endSnapshot(ofWatch: id)) ? nil : RenderSchedule.pollInterval
            } catch {
                // The next rendering must not continue in this snapshot.
                (watch, pollInterval) = (AgentWatch(client, changed: changed), Self.unwatchedInterval)
            }
        case .unsupported?: pollInterval = Self.unwatchedInterval
        case .failed?, nil: pollInterval = nil
        }
    }

    func rows(of statement: Statement, within budget: ScriptBudget) throws(TemplateError) -> QueryRows {
        snapshot = snapshot ?? watch.state(within: budget.remainingTime)
        guard budget.allows(wait: .zero), let snapshot else { throw .overBudget }
        if case .failed(let error) = snapshot { throw TemplateError(error.description, isTemporary: true) }
        let id: String? = if case .open(let id) = snapshot { id } else { nil }
        // The agent interrupts a query that is silent for the rest of the rendering's time. Zero would mean no timeout.
        let timeout = budget.remainingTime.flatMap { $0 < Self.rowTimeout ? $0 + .milliseconds(10) : nil }
        var code: ErrorCode?
        do throws(AgentClientError) {
            let answer = try client.rows(of: statement, timeout: timeout, watch: id, code: &code)
            defer { code = answer.errorCode }
            let result = QueryRows(columns: answer.columns, budget)
            while let row = try answer.next() {
                result.append(row)
                guard budget.allows(wait: .zero) else { break }
            }
            if budget.allows(wait: .zero) { return result }
        } catch {
            if id != nil, code == .notFound {
                // A load balancer has chosen another agent, or this one has restarted. A new watch ends the old one's snapshot.
                (watch, self.snapshot) = (AgentWatch(client, changed: changed), .unsupported)
                return try rows(of: statement, within: budget)
            }
            if budget.allows(wait: .zero) { throw TemplateError(error, code: code) }
        }
        throw .overBudget
    }
}

extension TemplateError {
    /// The run replaces it with an error that names the limit.
    static let overBudget = TemplateError("the rendering has reached a limit")

    /// The errors that a query, its rows or the token's rights cause. Any other code is about the agent's state.
    private static let queryErrors: [ErrorCode] = [
        .syntaxError, .noSuchTable, .noSuchColumn, .invalidStatement, .invalidParameter, .datatypeMismatch, .limitExceeded, .forbidden,
        .badRequest,
    ]

    init(_ error: AgentClientError, code: ErrorCode?) {
        switch error {
        case .refused(_, 401, _):
            self.init("the agent requires a valid token: see --token-file, or token_name under [[template]]")
        case .refused(_, let status, let reason) where status < 500: self.init(reason)
        case .lost(_, let reason): self.init(reason)
        default: self.init(error.description, isTemporary: error.isTemporary)
        }
        if let code, !Self.queryErrors.contains(code) { isTemporary = true }
        (isMissingTable, lacksRows) = (code == .noSuchTable, code == .overloaded || code == .unavailable)
    }
}

/// The functions that Patina adds to the template language: `sql`, service discovery, `hostname`, `import`, output and escaping.
struct TemplateFunctions {
    let database: any TemplateDatabase
    let budget: ScriptBudget
    /// Folders in which `import "name"` looks for `name.rhai`.
    let folders: [String]
    /// Takes lines of `print` and `debug`.
    let print: (String) -> Void

    /// - Parameter note: receives the full reason when a query fails. The script's own error is shorter.
    func environment(note: @escaping (TemplateError) -> Void, willImport: @escaping (String) -> Void) -> ScriptEnvironment {
        var environment = ScriptEnvironment.system
        environment.budget = budget
        func hostname(_ arguments: [ScriptValue]) throws(ScriptHostError) -> ScriptValue? {
            arguments.isEmpty ? .string(Environment.hostName ?? "localhost") : nil
        }
        func query(_ statement: Statement, tableMayBeMissing: Bool) throws(ScriptHostError) -> QueryRows {
            do throws(TemplateError) {
                guard budget.allows(wait: .zero) else { throw .overBudget }
                return try database.rows(of: statement, within: budget)
            } catch {
                if tableMayBeMissing, error.isMissingTable { return QueryRows(columns: [], budget) }
                note(error)
                throw ScriptHostError(error.description)
            }
        }
        func sql(_ arguments: [ScriptValue]) throws(ScriptHostError) -> ScriptValue? {
            guard case .string(let sql, _)? = arguments.first, let parameters = parameters(arguments.dropFirst()) else { return nil }
            return .object(try query(Statement(sql, parameters), tableMayBeMissing: false))
        }
        environment.functions = ["hostname": hostname, "sql": sql]
        for name in DiscoveryFunctions.names {
            func discover(_ arguments: [ScriptValue]) throws(ScriptHostError) -> ScriptValue? {
                try DiscoveryFunctions(query: query).call(name, arguments)
            }
            environment.functions[name] = discover
        }
        for name in SafeText.names {
            func keep(_ arguments: [ScriptValue]) throws(ScriptHostError) -> ScriptValue? {
                guard arguments.count == 1 else { return nil }
                return try SafeText.call(name, arguments[0], budget)
            }
            environment.functions[name] = keep
        }
        environment.source = { [folders] name in
            for folder in folders {
                let path = "\(folder)/\(name).rhai"
                willImport(path)
                if let text = try? TextFile.read(path) { return text }
            }
            return nil
        }
        environment.print = print
        environment.debug = { [print] text, position in print("\(position.line):\(position.column) | \(text)") }
        return environment
    }

    /// Accepts one array, one map or no argument, and returns nil otherwise.
    private func parameters(_ arguments: ArraySlice<ScriptValue>) -> Statement.Parameters? {
        guard let argument = arguments.first else { return Statement.Parameters.none }
        guard arguments.count == 1 else { return nil }
        // Items that share one string each get a copy of it.
        var bytes = 0
        func value(_ item: ScriptValue) -> Value {
            guard budget.allows(text: bytes) else { return .null }
            let value = Self.value(item)
            bytes += value.allocatedBytes
            return value
        }
        switch argument {
        case .array(let values, _): return .positional(values.map(value))
        case .map(let map, _):
            // A name without a sigil matches no parameter.
            let named = map.items.filter { $0.key.utf8.first.map(":$@".utf8.contains) ?? false }
            return .named(named.map { Statement.NamedValue(name: $0.key, value: value($0.value)) })
        default: return nil
        }
    }

    /// Converts a script value to an SQL value.
    static func value(_ value: ScriptValue) -> Value {
        switch value {
        case .unit: .null
        case .bool(let value): .integer(value ? 1 : 0)
        case .int(let value): .integer(value)
        case .float(let value): .real(value)
        case .blob(let bytes, _): .blob(bytes)
        case .object(let object, _): (object as? SQLiteValue)?.value ?? .text(object.text)
        default: .text(value.text)
        }
    }
}
