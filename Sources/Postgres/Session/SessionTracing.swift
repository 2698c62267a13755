import PatinaCore
import PatinaPostgresTypes
import PatinaPostgresWire
import PatinaTracing

/// Records a span for each Query and Execute message of a session, and for a Parse or Bind that fails.
final class SessionTracing {
    private let tracer: Tracer
    /// The span of the running request, if it is sampled.
    private(set) var span: ActiveSpan?
    /// The tables of all statements that have run under `span`.
    private var tables: Set<String> = []

    init(_ tracer: Tracer) { self.tracer = tracer }

    func handle(_ message: FrontendMessage, in session: PostgresSession) throws {
        switch message {
        case .query(var text):
            let origin = QueryOrigin(extractingFrom: &text)
            try record(origin, in: session) { try session.handle(.query(text)) }
        case .parse(let name, var text, let types):
            let origin = QueryOrigin(extractingFrom: &text)
            do { try session.handle(.parse(name: name, sql: text, parameterTypes: types)) } catch {
                try record(origin, in: session) { throw error }
            }
            session.prepared[name]?.origin = origin
        case .bind(let request):
            let origin = session.prepared[request.statement]?.origin
            do { try session.handle(message) } catch { try record(origin, in: session) { throw error } }
            session.portals[request.portal]?.origin = origin
        case .execute(let name, _): try record(session.portals[name]?.origin, in: session) { try session.handle(message) }
        default: try session.handle(message)
        }
    }

    /// In SQLite's dialect, a plan's tables are only words of its text, which must not be exported.
    func willRun(_ plan: StatementPlan) {
        guard let span, plan.bindCount != nil, !tables.isSuperset(of: plan.tables) else { return }
        tables.formUnion(plan.tables)
        span.set("patina.tables", tables.sorted().joined(separator: ","))
    }

    private func record(_ origin: QueryOrigin?, in session: PostgresSession, _ body: () throws -> Void) throws {
        let (parent, inherited) = (origin?.parent, session.transaction.traceParent)
        // Drivers add no comment to COMMIT, so a statement without one belongs to the trace of its transaction.
        span = tracer.start(origin?.operation ?? "postgresql", .server, parent: parent ?? inherited)
        defer {
            if session.transaction.block != .none {
                if parent != nil || inherited == nil { session.transaction.traceParent = parent ?? span?.context ?? .unsampled }
                if let span { session.transaction.lastSpan = span }
            }
            (span, tables) = (nil, [])
        }
        guard let span else { return try body() }
        span.set("db.system.name", "postgresql")
        if let operation = origin?.operation { span.set("db.operation.name", operation) }
        do { try body() } catch {
            span.end(errorType: (session.control.termination ?? session.describe(error)).code)
            throw error
        }
        span.end()
    }
}
