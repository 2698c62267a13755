import PatinaClient
import PatinaProtocol
import PatinaSim
import Synchronization

/// Asks the agents over HTTP what the scenario's checks in SQL want to know.
final class RuleDriver: Sendable {
    enum Bounds {
        /// From one round of questions to the next.
        static let pause: Duration = .milliseconds(100)
        /// How long an answer is waited for while the run goes on, and at its end.
        static let answer: Duration = .seconds(2)
        static let lastAnswer: Duration = .seconds(30)
    }

    private let fleet: AgentFleet
    private let addresses: LoopbackPlan
    /// Knows which errors come of a schema that is on its way.
    private let tally: SQLWorkloadTally
    private let state: Mutex<SQLCheckTracker>

    init(plan: LivePlan, fleet: AgentFleet, addresses: LoopbackPlan) {
        self.fleet = fleet
        self.addresses = addresses
        tally = SQLWorkloadTally(plan.scenario)
        state = Mutex(SQLCheckTracker(scenario: plan.scenario, faults: plan.faults))
    }

    var board: SQLCheckTracker { state.withLock { $0 } }

    /// Asks again and again, until the task is cancelled.
    func run(zero: Instant) async throws {
        let moments = board.moments
        guard !moments.isEmpty else { return }
        while true {
            let now = Instant.zero + (Monotonic.now - zero)
            await ask(at: now, isEnd: false)
            let next = min(now + Bounds.pause, moments.first { $0 > now } ?? now + Bounds.pause)
            try await Monotonic.sleep(until: zero + (next - .zero))
        }
    }

    /// One round: the nodes are asked at the same time, so that their answers are of nearly one moment.
    func ask(at now: Instant, isEnd: Bool) async {
        for (rule, question, nodes) in board.due(at: now, isEnd: isEnd) {
            let responsive = await fleet.responsive
            await withTaskGroup(of: Void.self) { group in
                for node in nodes {
                    group.addTask {
                        let reply = responsive.contains(node) ? await self.reply(to: question, of: node, isEnd: isEnd) : .silence
                        self.state.withLock { $0.hear(reply, of: node, to: rule) }
                    }
                }
            }
            // A round that was broken off has not heard all.
            guard !Task.isCancelled else { return }
            state.withLock { $0.judge(rule, at: now) }
        }
    }

    private func reply(to question: Statement, of node: Int, isEnd: Bool) async -> SQLCheckTracker.Reply {
        var client = AgentClient(address: addresses.bound(node))
        client.timeout = isEnd ? Bounds.lastAnswer : Bounds.answer
        client.retries = 0
        do throws(AgentClientError) {
            return .rows(try await QueryAnswer(to: question, from: client))
        } catch {
            guard let reason = error.objection, !tally.isOfOtherSchema(reason) else { return .silence }
            return .failure(reason)
        }
    }
}

extension QueryAnswer {
    init(to query: Statement, from client: AgentClient) async throws(AgentClientError) {
        // There may be rows without end.
        let sql = "SELECT * FROM (\(query.sql)) LIMIT \(Self.rowsMaximum + 1)"
        let (columns, rows) = try await client.query(sql, query.parameters).table()
        self.init(columns: columns)
        for row in rows { append(row.values) }
    }
}

extension AgentClientError {
    /// What an agent had against a statement; nil when the agent, or the way to it, was at fault.
    var objection: String? {
        if case .refused(_, _, let reason) = self, !isTemporary { reason } else { nil }
    }
}
