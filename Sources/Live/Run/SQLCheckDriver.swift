import PatinaProtocol
import PatinaSim
import Synchronization

/// Runs the queries of the scenario's SQL checks on the agents of a live run.
final class SQLCheckDriver: Sendable {
    enum Bounds {
        /// The interval between two rounds of queries.
        static let pause: Duration = .milliseconds(100)
        /// The query timeouts during the run and at its end.
        static let answer: Duration = .seconds(2)
        static let lastAnswer: Duration = .seconds(30)
    }

    private let fleet: AgentFleet
    private let clients: [SQLClient]
    /// Recognises errors that are caused by a schema rollout in progress.
    private let tally: SQLWorkloadTally
    private let state: Mutex<SQLCheckTracker>

    init(plan: LivePlan, fleet: AgentFleet, clients: [SQLClient]) {
        self.fleet = fleet
        self.clients = clients
        tally = SQLWorkloadTally(plan.scenario)
        state = Mutex(SQLCheckTracker(scenario: plan.scenario, faults: plan.faults))
    }

    var board: SQLCheckTracker { state.withLock { $0 } }

    /// Queries the agents repeatedly until the task is cancelled.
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

    /// Runs one round. The nodes are queried concurrently, so that their results are from nearly the same moment.
    func ask(at now: Instant, isEnd: Bool) async {
        for (rule, question, nodes) in board.due(at: now, isEnd: isEnd) {
            let responsive = await fleet.members
            await withTaskGroup(of: Void.self) { group in
                for node in nodes {
                    group.addTask {
                        let reply = responsive.contains(node) ? await self.reply(to: question, of: node, isEnd: isEnd) : .silence
                        self.state.withLock { $0.record(reply, of: node, to: rule) }
                    }
                }
            }
            // A cancelled round is incomplete.
            guard !Task.isCancelled else { return }
            state.withLock { $0.evaluate(rule, at: now) }
        }
    }

    private func reply(to question: Statement, of node: Int, isEnd: Bool) async -> SQLCheckTracker.Reply {
        do throws(RequestError) {
            return .rows(try await clients[node].query(question, timeout: isEnd ? Bounds.lastAnswer : Bounds.answer))
        } catch {
            guard case .rejected(let failure) = error else { return .unable("\(error)") }
            return tally.reply(to: failure)
        }
    }
}
