import PatinaJSON
import PatinaProtocol

/// The result of `patina sim why`: the events that caused a run to fail, with the evidence for each.
package struct Explanation: Hashable, Sendable {
    /// The results of the runs that were forked after one step.
    package struct Point: Hashable, Sendable {
        /// The number of simulator events before the fork.
        package let step: Int
        package let at: Instant
        /// True if the run has already failed at this point, so no forks were needed.
        package let isFact: Bool
        package var failed = 0
        package var forks = 0

        package init(step: Int, at: Instant, isFact: Bool = false) { (self.step, self.at, self.isFact) = (step, at, isFact) }

        package var percent: Int { isFact ? 100 : forks == 0 ? 0 : (200 * failed + forks) / (2 * forks) }
    }

    /// Evidence that an event contributed to the failure.
    package enum Finding: Hashable, Sendable {
        /// More forked runs fail after the event than before it.
        case likely(before: Point, after: Point)
        /// The same for quiet forks, which have no further writes or faults.
        case decided(before: Point, after: Point)
        /// The decisive event is harmless without this one.
        case needed(without: Point)
        /// This write shares a value with the decisive transaction, whose node had not received it.
        case unheard(by: Int)
        /// A node or its store violated a liveness obligation in this event.
        case neglected(String)
        /// A problem first appears after this event.
        case shows(String)
        /// This event led to the one at which the problem first appears.
        case setsOff
    }

    package struct Candidate: Hashable, Sendable {
        package let step: Int
        package let at: Instant
        package let node: Int?
        /// A sentence without its full stop.
        package var event = ""
        package var findings: [Finding]

        package init(step: Int, at: Instant, node: Int?, _ finding: Finding) {
            (self.step, self.at, self.node, findings) = (step, at, node, [finding])
        }

        /// The last sampled point before this event, if the search stopped before it isolated a single event.
        var after: Point? {
            var latest: Point?
            for finding in findings {
                switch finding {
                case .likely(let before, _), .decided(let before, _): if before.step >= latest?.step ?? 0 { latest = before }
                case .needed, .unheard, .neglected, .shows, .setsOff: return nil
                }
            }
            return latest?.step == step - 1 ? nil : latest
        }
    }

    package struct TimedAction: Hashable, Sendable {
        let id: String
        let from: Instant
        let to: Instant

        package init(id: String, from: Instant, to: Instant) { (self.id, self.from, self.to) = (id, from, to) }
    }

    package struct Cost: Hashable, Sendable {
        package let budget: Int
        package var work = 0
        package var forks = 0
        /// Forked runs that crashed. They count as passing.
        package var died = 0
        /// Forked runs that were abandoned as too expensive. They also count as passing.
        package var givenUp = 0
        /// True if the budget ran out before the search finished.
        package var isExhausted = false

        package init(budget: Int) { self.budget = budget }
    }

    let scenario: String
    let seed: UInt64
    package let check: String
    let checkDetail: String
    /// The row that a quiet fork must fail with, such as `seat = 1`.
    package let witness: String?
    /// Most important first.
    package let candidates: [Candidate]
    /// Ascending, from the beginning to the failure.
    package let open: [Point]
    package let calm: [Point]
    let faults: [TimedAction]
    package let cost: Cost
    let reproduction: String
    /// For concurrent writes that matter to the failure, a sentence on why one beat the other.
    package var conflicts: [String] = []
    /// A sentence for each table or column that a migration changed without seeing all writes to it.
    package var stranded: [String] = []

    /// The sections that follow the events.
    var notes: [(title: String, sentences: [String])] {
        [("Why one write beat another", conflicts), ("Writes that a migration did not see", stranded)].filter { !$0.1.isEmpty }
    }

    /// The candidates in time order, as the text and the page show them.
    var timeline: [Candidate] { candidates.sorted { $0.step < $1.step } }

    package init(
        scenario: String, seed: UInt64, check: String, checkDetail: String, witness: String?, candidates: [Candidate], open: [Point],
        calm: [Point], faults: [TimedAction], cost: Cost, reproduction: String
    ) {
        (self.scenario, self.seed, self.check, self.checkDetail, self.witness) = (scenario, seed, check, checkDetail, witness)
        (self.candidates, self.open, self.calm, self.faults) = (candidates, open, calm, faults)
        (self.cost, self.reproduction) = (cost, reproduction)
    }

    /// The percentage of failing forks at which a failure counts as certain.
    package static let certain = 90

    /// `2.258 s`
    package static func seconds(_ time: Instant) -> String {
        let milliseconds = max(0, time.nanoseconds) / 1_000_000
        return "\(milliseconds / 1_000).\(String(1_000 + milliseconds % 1_000).dropFirst()) s"
    }

    /// `why.json`; `docs/guides/debug-a-simulation.md` names the fields.
    package var json: String {
        var writer = IndentedJSONWriter()
        writer.object { writer in
            writer.field("format", number: "1")
            writer.field("scenario", scenario)
            writer.field("seed", number: "\(seed)")
            writer.field("check", check)
            writer.field("objection", checkDetail)
            writer.field("witness", number: witness.map(IndentedJSONWriter.quote) ?? "null")
            writer.field("sentence", sentence)
            writer.field("certain_from_start", open[0].percent >= Self.certain)
            writer.array("candidates", of: candidates) { candidate, writer in
                writer.object { writer in
                    writer.field("step", number: "\(candidate.step)")
                    writer.field("seconds", IndentedJSONWriter.seconds(candidate.at - Instant.zero))
                    writer.field("node", number: candidate.node.map { "\($0)" } ?? "null")
                    writer.field("event", candidate.event)
                    writer.field("is_single_event", candidate.after == nil)
                    writer.array("findings", of: candidate.findings) { finding, writer in
                        writer.object { writer in
                            writer.field("kind", finding.kind)
                            writer.field("text", words(finding))
                        }
                    }
                }
            }
            writer.array("conflicts", of: conflicts) { conflict, writer in writer.value(conflict) }
            if !stranded.isEmpty { writer.array("unseen_writes", of: stranded) { sentence, writer in writer.value(sentence) } }
            for (name, points) in [("open", open), ("calm", calm)] {
                writer.array(name, of: points) { point, writer in
                    writer.object { writer in
                        writer.field("step", number: "\(point.step)")
                        writer.field("seconds", IndentedJSONWriter.seconds(point.at - Instant.zero))
                        writer.field("percent", number: "\(point.percent)")
                        writer.field("failed", number: "\(point.failed)")
                        writer.field("futures", number: "\(point.forks)")
                    }
                }
            }
            writer.field("futures", number: "\(cost.forks)")
            writer.field("futures_died", number: "\(cost.died)")
            writer.field("futures_given_up", number: "\(cost.givenUp)")
            writer.field("work", number: "\(cost.work)")
            writer.field("budget", number: "\(cost.budget)")
            writer.field("budget_exhausted", cost.isExhausted)
            writer.field("reproduce", reproduction)
        }
        return writer.text + "\n"
    }
}

extension Explanation.Finding {
    package var kind: String {
        switch self {
        case .likely: "likely"
        case .decided: "decided"
        case .needed: "needed"
        case .unheard: "unheard"
        case .neglected: "neglected"
        case .shows: "shows"
        case .setsOff: "sets-off"
        }
    }
}
