import PatinaSimMeasures
import PatinaSimScenario

/// What a check demands, and what its failure means, for somebody who does not know the protocol. `patina sim checks` has the exact terms.
struct CheckWords {
    /// Both are sentences without their full stop, and begin with a small letter.
    let demand: String
    let failure: String

    private init(_ demand: String, _ failure: String) { (self.demand, self.failure) = (demand, failure) }

    /// - Parameter place: that of the result in the report, which begins with the scenario's checks.
    init?(_ result: SimulationReport.CheckResult, at place: Int, in scenario: Scenario) {
        if place < scenario.checks.count, scenario.checks[place].name == result.name {
            self.init(scenario.checks[place])
        } else if let rule = scenario.rules.first(where: { $0.name == result.name }) {
            self.init(rule)
        } else if let words = Self.unasked.first(where: { $0.name == result.name }) {
            self = words.words
        } else {
            return nil
        }
    }

    /// Those that every run has.
    private static let unasked: [(name: String, words: CheckWords)] = [
        ("own SQL runs", CheckWords("the scenario’s own statements run without an error", "a statement of the scenario cannot be run")),
        (
            SimulationReport.idleFaultsCheck,
            CheckWords("each fault does something", "a fault did nothing, so the run does not show what it is meant to")
        ),
        ("stores work", CheckWords("no database fails by itself", "a node’s database failed by itself")),
        ("agents run", CheckWords("no agent ends unless a fault ends it", "an agent ended without a fault")),
        (
            "recordings replay",
            CheckWords("each agent did what the simulator’s node does with the same input", "an agent did not do what its replay does")
        ),
    ]

    private init(_ rule: SQLCheck) {
        let when =
            switch rule.timing {
            case .always: "at any moment"
            case .eventually(let after, let within): "at some moment within \(Quantity.print(within)) after \(after.text)"
            case .atRest: "at the end, when all nodes have all writes"
            }
        self.init("the rule’s query finds no row \(when)", "the rule “\(rule.title)” is broken")
    }

    private init(_ check: Check) {
        switch check {
        case .always(let invariant): self = Self.words(invariant)
        case .eventually(let goal, let after, let within):
            let words = Self.words(goal)
            self.init("\(words.demand) within \(Quantity.print(within)) after \(after.text)", words.failure)
        case .never(let occasion, _):
            self.init("it does not happen that \(Self.words(occasion))", "it happened that \(Self.words(occasion))")
        case .sometimes(let occasion):
            self.init("in one seed at least \(Self.words(occasion))", "it did not happen that \(Self.words(occasion))")
        case .metric(let name, let atMost, let atLeast):
            let bounds = [("at least", atLeast), ("at most", atMost)].compactMap { word, bound in
                bound.map { "\(word) \(Markup.number(Double($0) / 1_000))" }
            }
            self.init("\(name) is \(bounds.joined(separator: " and "))", "the number \(name) is out of its bounds")
        case .only(let inner, let condition):
            let words = CheckWords(inner)
            self.init("\(words.demand), counting only “\(condition.text)”", words.failure)
        }
    }

    private static func words(_ invariant: Check.Invariant) -> CheckWords {
        switch invariant {
        case .noAcknowledgedWriteLost:
            CheckWords("every committed write reaches every live node", "a write that a client was told is committed is missing")
        case .bookkeepingMatchesRows:
            CheckWords("a node’s records of its rows fit the rows", "a node’s records of its rows do not fit the rows")
        case .matchesOracle:
            CheckWords(
                "the rows in the end are what the merge rule says", "the rows in the end are not shown to be what the merge rule says")
        case .ledgerMatchesStore:
            CheckWords("a node knows which writes its database has", "a node is wrong about which writes its database has")
        case .gapsWellFormed:
            CheckWords("a node’s list of the writes that it has is sound", "a node’s list of the writes that it has contradicts itself")
        case .noVersionFromNowhere: CheckWords("no node knows a write that nobody made", "a node knows a write that nobody made")
        case .noDuplicateApply: CheckWords("no node applies a write twice", "a node applied a write twice")
        case .incarnationAscends:
            CheckWords("a suspected node objects with a new number each time", "a suspected node objected with an old number")
        case .noResurrection:
            CheckWords("a process that is gone is not taken for alive again", "a process that is gone was taken for alive")
        case .queuesBounded: CheckWords("no queue has more entries than its limit", "a queue had more entries than its limit")
        case .bytesBounded: CheckWords("no queue has more bytes than its limit", "a queue had more bytes than its limit")
        case .eventsMatchQuery:
            CheckWords("subscribers are told the true result of their query", "a subscriber was told a wrong result of its query")
        case .confirmedIsHeld: CheckWords("a node that confirms a write has it", "a node confirmed a write that it does not have")
        }
    }

    private static func words(_ goal: Check.Goal) -> CheckWords {
        switch goal {
        case .converged: CheckWords("the live nodes have the same rows", "the nodes did not come to have the same data in time")
        case .caughtUp: CheckWords("the live nodes get all earlier writes", "a node did not get earlier writes in time")
        case .membersAgree: CheckWords("the live nodes know who is alive", "the nodes did not agree in time on who is alive")
        }
    }

    private static func words(_ occasion: Check.Occasion) -> String {
        switch occasion {
        case .declaredDown: "a node that runs and can be reached is declared down"
        case .suspected: "a node is suspected to be down"
        case .refuted: "a node has to object that it is alive"
        case .lazyRepair: "a node has to ask for a write that did not come by itself"
        case .syncRepair: "a node gets writes only by comparing with another one"
        case .datagramLost: "a packet is lost"
        case .limitReached: "a queue or cache is full"
        case .malformedInput: "a node gets a message that it cannot read"
        case .chunkRefused: "a node’s database refuses another node’s write"
        case .storeFailed: "a node’s database fails"
        case .versionReused: "two transactions get the same number"
        case .laterKindSkipped: "a node skips something that only a later build understands"
        }
    }
}
