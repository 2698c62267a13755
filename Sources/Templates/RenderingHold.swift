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

    /// How often a held template asks again.
    static let pollInterval = Duration.milliseconds(100)
    /// How long a single rendering waits for a hold to end.
    static let onceTimeout = Duration.seconds(15)

    /// Asks the agent. Returns nil also if it does not tell: an older agent cannot, and any other failure shows in the queries.
    init?(asking client: AgentClient) {
        guard let state = try? client.wait(for: .availability) else { return nil }
        guard !state.hasSynced || state.doubtsMembers else { return nil }
        self = state.hasSynced ? .membersInDoubt : .notSynced
    }

    func description(of destination: String) -> String {
        switch self {
        case .notSynced: "the agent has not synced with its cluster yet, so \(destination) is left alone; `patina status` shows why"
        case .membersInDoubt: "the agent is not sure which members are alive, so \(destination) is left alone until it is"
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
    private let database: any TemplateDatabase
    private var readsMembers = false
    /// The last rendering ended without any doubt, so the next need not ask before it starts.
    private var wasCertain = false

    init(_ client: AgentClient, _ database: any TemplateDatabase) {
        self.client = client
        self.database = database
    }

    func rows(of statement: Statement, within budget: ScriptBudget) throws(TemplateError) -> QueryRows {
        if !readsMembers {
            let sql = statement.sql.lowercased()
            readsMembers = sql.contains("__patina_members") || sql.contains("__corro_members")
        }
        return try database.rows(of: statement, within: budget)
    }

    /// Call `TemplateRenderer.load` first.
    func render(_ renderer: TemplateRenderer, print: @escaping (String) -> Void) throws(TemplateError) -> Outcome {
        let before = wasCertain ? nil : RenderingHold(asking: client)
        (wasCertain, readsMembers) = (false, false)
        if before == .notSynced { return .held(.notSynced) }
        let text = try renderer.render(from: self, print: print)
        let after = RenderingHold(asking: client)
        wasCertain = after == nil
        guard let hold = after ?? before else { return .text(text) }
        return hold == .notSynced || (readsMembers && TemplateOutput(renderer.rule).present != nil) ? .held(hold) : .text(text)
    }

    /// Waits a limited time for a hold to end.
    func renderSoon(_ renderer: TemplateRenderer, print: @escaping (String) -> Void) throws(TemplateError) -> String {
        let (deadline, pause) = (Instant.now + RenderingHold.onceTimeout, TemplateSignal())
        while true {
            switch try render(renderer, print: print) {
            case .text(let text): return text
            case .held(let hold):
                while RenderingHold(asking: client) == hold {
                    guard Instant.now < deadline else {
                        throw TemplateError(hold.description(of: renderer.rule.destination), isTemporary: true)
                    }
                    _ = pause.wait(until: .now + RenderingHold.pollInterval)
                }
            }
        }
    }
}
