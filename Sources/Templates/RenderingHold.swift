import PatinaClient
import PatinaCore
import PatinaIO
import PatinaRhai

/// Why a template must leave its file alone for now: the agent's answers may be incomplete, and a file without servers does more harm than
/// an old one.
enum RenderingHold: Hashable {
    /// The agent has never synced with its cluster. This holds every template.
    case notSynced
    /// The agent has just restarted or may be isolated. This holds a template that reads the members table and already has a file.
    case membersInDoubt
    /// The agent has not caught up since it started, cannot store what it receives, or was removed. This holds a template that reads keys
    /// and already has a file.
    case outOfDate

    /// How often a held template asks again.
    static let pollInterval = Duration.milliseconds(100)
    /// How long a single rendering waits for a hold to end.
    static let onceTimeout = Duration.seconds(15)

    /// The holds that the agent's state calls for. There are none if it does not tell: an older agent cannot, and any other failure shows
    /// in the queries.
    static func all(asking client: AgentClient) -> [RenderingHold] {
        guard let state = try? client.wait(for: .availability) else { return [] }
        guard state.hasSynced else { return [.notSynced] }
        return (state.doubtsMembers ? [.membersInDoubt] : []) + (state.isOutOfDate ? [.outOfDate] : [])
    }

    /// The holds that apply to a template because it runs this query.
    fileprivate static func all(affecting statement: Statement) -> [RenderingHold] {
        let sql = statement.sql.lowercased()
        let readsMembers = sql.contains("__patina_members") || sql.contains("__corro_members")
        return (readsMembers ? [.membersInDoubt] : []) + (sql.contains("consul_kv") ? [.outOfDate] : [])
    }

    func lasts(at client: AgentClient) -> Bool { Self.all(asking: client).contains(self) }

    func description(of destination: String) -> String {
        switch self {
        case .notSynced: "the agent has not synced with its cluster yet, so \(destination) is left alone; `patina status` shows why"
        case .membersInDoubt: "the agent is not sure which members are alive, so \(destination) is left alone until it is"
        case .outOfDate: "the agent's copy of the keys may be out of date, so \(destination) is left alone; `patina status` shows why"
        }
    }
}

/// Renders a template, unless a `RenderingHold` applies before or after its queries.
final class GuardedRenderer: TemplateDatabase {
    enum Outcome {
        case text(String)
        case held(RenderingHold)
    }

    private let client: AgentClient
    private let database: AgentDatabase
    /// The holds that the queries of this rendering are subject to.
    private var affecting: Set<RenderingHold> = []
    /// The last rendering failed while the agent was out of date, as `service` does if it finds no healthy instance then.
    private var failedWhileOutOfDate = false
    /// The agent did not know the rows of a query of the last rendering. No watch tells when that ends.
    private(set) var lackedRows = false

    init(_ client: AgentClient, _ database: AgentDatabase) {
        self.client = client
        self.database = database
    }

    func rows(of statement: Statement, within budget: ScriptBudget) throws(TemplateError) -> QueryRows {
        affecting.formUnion(RenderingHold.all(affecting: statement))
        do throws(TemplateError) { return try database.rows(of: statement, within: budget) } catch {
            lackedRows = lackedRows || error.lacksRows
            throw error
        }
    }

    /// Call `TemplateRenderer.load` first.
    func render(_ renderer: TemplateRenderer, print: @escaping (String) -> Void) throws(TemplateError) -> Outcome {
        // The agent may have restarted since the last rendering, and a hold may end between the queries and the second question.
        let before = RenderingHold.all(asking: client)
        (affecting, failedWhileOutOfDate, lackedRows) = ([], false, false)
        if before.contains(.notSynced) { return .held(.notSynced) }
        func applies(_ hold: RenderingHold) -> Bool {
            hold == .notSynced || (affecting.contains(hold) && TemplateOutput(renderer.rule).present != nil)
        }
        let text: String
        do throws(TemplateError) {
            defer { database.endSnapshot() }
            text = try renderer.render(from: self, print: print)
        } catch {
            failedWhileOutOfDate = before.contains(.outOfDate) || RenderingHold.outOfDate.lasts(at: client)
            // The template may have failed for a key that has not arrived yet.
            guard failedWhileOutOfDate, applies(.outOfDate) else { throw error }
            return .held(.outOfDate)
        }
        let after = RenderingHold.all(asking: client)
        return (after + before).first(where: applies).map { .held($0) } ?? .text(text)
    }

    /// Whether the agent has caught up since a rendering failed, so that a retry need not wait for its backoff.
    var hasAgentRecovered: Bool {
        guard failedWhileOutOfDate, let state = try? client.wait(for: .availability) else { return false }
        return !state.isOutOfDate
    }

    /// Waits a limited time for a hold to end, or for rows that the agent cannot give at present.
    func renderSoon(_ renderer: TemplateRenderer, print: @escaping (String) -> Void) throws(TemplateError) -> String {
        let (deadline, pause) = (Instant.now + RenderingHold.onceTimeout, TemplateSignal())
        while true {
            let outcome: Outcome
            do throws(TemplateError) { outcome = try render(renderer, print: print) } catch {
                guard lackedRows, Instant.now < deadline else { throw error }
                _ = pause.wait(until: .now + RenderingHold.pollInterval * 5)
                continue
            }
            switch outcome {
            case .text(let text): return text
            case .held(let hold):
                while hold.lasts(at: client) {
                    guard Instant.now < deadline else {
                        throw TemplateError(hold.description(of: renderer.rule.destination), isTemporary: true)
                    }
                    _ = pause.wait(until: .now + RenderingHold.pollInterval)
                }
            }
        }
    }
}
