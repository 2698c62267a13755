import PatinaJSON
import PatinaProtocol

/// What `patina sim why` has found out about a run that fails.
package struct Explanation: Hashable, Sendable {
    /// How the futures fared that begin after a step of the run.
    package struct Point: Hashable, Sendable {
        /// Entries of the heap that have happened.
        package let step: Int
        package let at: Instant
        /// The run has failed by then, and no future was asked.
        package let isFact: Bool
        package var failed = 0
        package var futures = 0

        package init(step: Int, at: Instant, isFact: Bool = false) { (self.step, self.at, self.isFact) = (step, at, isFact) }

        package var percent: Int { isFact ? 100 : futures == 0 ? 0 : (200 * failed + futures) / (2 * futures) }
    }

    /// What speaks for an event.
    package enum Finding: Hashable, Sendable {
        /// More futures fail after it than before.
        case likely(before: Point, after: Point)
        /// The same of futures in which nothing more is written and no other fault begins.
        case decided(before: Point, after: Point)
        /// The event that decides does no harm in a run without this one.
        case needed(without: Point)
        /// It has a value in common with the transaction that decides, whose node did not have it yet.
        case unheard(by: Int)
        /// A node or its store owed something in it, and did not do it.
        case neglected(String)
        /// Something is wrong after it that was not before.
        case shows(String)
        /// It led to the event at which that shows.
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

        /// Where the search ended before it was down to this event: the last point before it.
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
        package var futures = 0
        /// Futures that ended their process; they count as futures in which the check holds.
        package var died = 0
        /// Futures that cost too much to be run to their end; they count so, too.
        package var givenUp = 0
        /// Some question was not asked for want of budget.
        package var isExhausted = false

        package init(budget: Int) { self.budget = budget }
    }

    let scenario: String
    let seed: UInt64
    package let check: String
    let objection: String
    /// The row that calm futures must fail with: `seat = 1`.
    package let witness: String?
    /// The weightiest first.
    package let candidates: [Candidate]
    /// Ascending, from the beginning to the failure.
    package let open: [Point]
    package let calm: [Point]
    let faults: [TimedAction]
    package let cost: Cost
    let reproduction: String

    package init(
        scenario: String, seed: UInt64, check: String, objection: String, witness: String?, candidates: [Candidate], open: [Point],
        calm: [Point], faults: [TimedAction], cost: Cost, reproduction: String
    ) {
        (self.scenario, self.seed, self.check, self.objection, self.witness) = (scenario, seed, check, objection, witness)
        (self.candidates, self.open, self.calm, self.faults) = (candidates, open, calm, faults)
        (self.cost, self.reproduction) = (cost, reproduction)
    }

    /// Percent of futures from which on a failure counts as certain.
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
            writer.field("objection", objection)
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
            for (name, points) in [("open", open), ("calm", calm)] {
                writer.array(name, of: points) { point, writer in
                    writer.object { writer in
                        writer.field("step", number: "\(point.step)")
                        writer.field("seconds", IndentedJSONWriter.seconds(point.at - Instant.zero))
                        writer.field("percent", number: "\(point.percent)")
                        writer.field("failed", number: "\(point.failed)")
                        writer.field("futures", number: "\(point.futures)")
                    }
                }
            }
            writer.field("futures", number: "\(cost.futures)")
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
