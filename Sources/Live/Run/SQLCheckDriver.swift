import PatinaProtocol
import PatinaSim
import Synchronization

/// Runs the queries of the scenario's SQL checks on the agents of a live run.
final class SQLCheckDriver: Sendable {
    enum Bounds {
        static let pause = SQLCheckTracker.interval
        /// The query timeouts during the run and at its end.
        static let answer: Duration = .seconds(2)
        static let lastAnswer: Duration = .seconds(30)
        /// The timeout just before a rule's window opens or closes.
        static let shortestAnswer: Duration = .milliseconds(500)
    }

    private let end: Instant
    private let fleet: AgentFleet
    private let clients: [SQLClient]
    /// Recognises errors that are caused by a schema rollout in progress.
    private let tally: WorkloadTally
    private let state: Mutex<SQLCheckTracker>

    init(plan: LivePlan, fleet: AgentFleet, clients: [SQLClient]) {
        self.fleet = fleet
        self.clients = clients
        end = .zero + plan.scenario.duration
        tally = WorkloadTally(plan.scenario)
        state = Mutex(SQLCheckTracker(scenario: plan.scenario, faults: plan.faults))
    }

    var board: SQLCheckTracker { state.withLock { $0 } }

    /// Queries the agents repeatedly until the task is cancelled.
    func run(zero: Instant) async throws {
        let moments = board.moments
        guard !moments.isEmpty else { return }
        while true {
            let now = Instant.zero + (Monotonic.now - zero)
            // `finish` runs the last round.
            guard now < end else { return }
            let moment = moments.first { $0 > now } ?? end
            // A slow agent must not delay the round at a deadline, which would extend the rule's window.
            await ask(at: now, isEnd: false, timeout: max(Bounds.shortestAnswer, min(Bounds.answer, moment - now)))
            try await Monotonic.sleep(until: zero + (min(now + Bounds.pause, moment) - .zero))
        }
    }

    func finish() async { await ask(at: end, isEnd: true, timeout: Bounds.lastAnswer) }

    /// Runs one round. All queries are concurrent, so that their results are from nearly the same moment.
    private func ask(at now: Instant, isEnd: Bool, timeout: Duration) async {
        let due = board.due(at: now, isEnd: isEnd)
        await withDiscardingTaskGroup { group in
            for (rule, question, nodes) in due {
                for node in nodes {
                    group.addTask {
                        let reply = await self.reply(to: question, of: node, timeout: timeout, retries: isEnd)
                        self.state.withLock { $0.record(reply, of: node, to: rule) }
                    }
                }
            }
        }
        // A cancelled round is incomplete.
        guard !Task.isCancelled else { return }
        state.withLock { for entry in due { $0.evaluate(entry.rule, at: now) } }
    }

    private func reply(to question: Statement, of node: Int, timeout: Duration, retries: Bool) async -> SQLCheckTracker.Reply {
        let deadline = Monotonic.now + timeout
        while await fleet.members.contains(node) {
            do throws(RequestError) { return .rows(try await clients[node].query(question, timeout: timeout)) } catch {
                if case .rejected(let failure) = error, failure.kind != .temporary { return tally.reply(to: failure) }
                if retries, Monotonic.now < deadline, (try? await Task.sleep(for: Bounds.pause)) != nil { continue }
                // A fault may have stopped the agent meanwhile.
                return await fleet.members.contains(node) ? .unresponsive("\(error)") : .silence
            }
        }
        return .silence
    }
}
