import PatinaJSON
import PatinaProtocol
import PatinaSimEngine
import PatinaSimMeasures
import PatinaSimScenario

/// Generates the tables that `patina sim faults`, `patina sim checks` and related commands print. A test verifies that
/// `docs/reference/scenarios.md` contains excerpts of these tables.
public enum Catalogue {
    // MARK: Faults

    /// A table of all kinds of faults in Markdown.
    public static var faults: String {
        var lines = ["| kind | does | own keys | engines |", "|---|---|---|---|"]
        for kind in FaultKind.all {
            let keys = kind.keys.map { key in
                "`\(key.name)`\(key.fallback.map { " (\(plain($0.text)))" } ?? ""): \(key.summary)"
            }
            let engines = kind.engines.map(\.rawValue).joined(separator: ", ") + (kind.notLive.map { " only: \($0)" } ?? "")
            lines.append(
                "| `\(kind.name)`\(kind.lasts ? "" : " (an instant)") | \(kind.summary) | \(keys.joined(separator: "; ")) | \(engines) |")
        }
        return lines.joined(separator: "\n") + "\n"
    }

    /// The same as a JSON object with the array `faults`.
    public static var faultsJSON: String {
        var writer = IndentedJSONWriter()
        writer.object {
            $0.array("faults", of: FaultKind.all) { kind, writer in
                writer.object {
                    $0.field("kind", kind.name)
                    $0.field("summary", kind.summary)
                    $0.field("lasts", kind.lasts)
                    $0.field("engines", number: "[\(kind.engines.map { IndentedJSONWriter.quote($0.rawValue) }.joined(separator: ", "))]")
                    $0.array("keys", of: kind.keys) { key, writer in
                        writer.object {
                            $0.field("key", key.name)
                            $0.field("default", number: key.fallback.map { IndentedJSONWriter.quote(plain($0.text)) } ?? "null")
                            $0.field("summary", key.summary)
                        }
                    }
                }
            }
        }
        return writer.text + "\n"
    }

    // MARK: Checks

    /// A table of everything that can be checked, in Markdown.
    public static var checks: String {
        var lines = ["| check | passes when |", "|---|---|"]
        for entry in CheckEntry.all { lines.append("| `\(entry.check)` | \(entry.summary) |") }
        return lines.joined(separator: "\n") + "\n"
    }

    /// The same as a JSON object with the array `checks`.
    public static var checksJSON: String {
        var writer = IndentedJSONWriter()
        writer.object {
            $0.array("checks", of: CheckEntry.all) { entry, writer in
                writer.object {
                    $0.field("check", entry.check)
                    $0.field("summary", entry.summary)
                }
            }
        }
        return writer.text + "\n"
    }

    // MARK: Mutants

    /// A table of all mutants in Markdown.
    public static var mutants: String {
        let lines =
            Mutant.allCases.map { "| `\($0.rawValue)` | \($0.summary) |" }
            + ScenarioMutant.allCases.map { "| `\($0.rawValue)` | \($0.summary); set it with the scenario key `node.mutant` |" }
        return (["| mutant | injected bug |", "|---|---|"] + lines).joined(separator: "\n") + "\n"
    }

    // MARK: Chaos

    /// A table of all chaos points in Markdown.
    public static var chaos: String {
        let lines = ChaosPoint.allCases.map { "| `\($0.name)` | \($0.summary) |" }
        return (["| point | what happens there |", "|---|---|"] + lines).joined(separator: "\n") + "\n"
    }

    /// The same as a JSON object with the array `points`.
    public static var chaosJSON: String {
        var writer = IndentedJSONWriter()
        writer.object {
            $0.array("points", of: ChaosPoint.allCases) { point, writer in
                writer.object {
                    $0.field("point", point.name)
                    $0.field("summary", point.summary)
                }
            }
        }
        return writer.text + "\n"
    }

    /// Removes TOML's quotation marks from a text.
    private static func plain(_ text: String) -> String {
        text.hasPrefix("\"") && text.hasSuffix("\"") && text.utf8.count >= 2 ? String(text.dropFirst().dropLast()) : text
    }
}

/// One row of the table that `patina sim checks` prints.
struct CheckEntry {
    let check: String
    let summary: String

    static var all: [CheckEntry] {
        Check.Invariant.allCases.map { CheckEntry(check: "always = \"\($0.rawValue)\"", summary: $0.summary) }
            + Check.Goal.allCases.map { CheckEntry(check: "eventually = \"\($0.rawValue)\"", summary: $0.summary) }
            + Check.Occasion.allCases.map { CheckEntry(check: "never = \"\($0.rawValue)\"", summary: "this never happens: \($0.summary)") }
            + [
                CheckEntry(check: "sometimes = …", summary: "any value of `never`: it happens with at least one of the scenario's seeds"),
                CheckEntry(check: "metric = …", summary: "a metric of the report is within the bounds `at_least` and `at_most`"),
                CheckEntry(
                    check: "metric = \"sync.stalled_bytes\"",
                    summary: "no node receives more than `at_most` bytes of sync data without lasting progress"),
                CheckEntry(
                    check: "metric = \"sync.stalled_ms\"",
                    summary: "no node receives sync data for more than `at_most` milliseconds without lasting progress"),
                CheckEntry(
                    check: "always = \"empty\"", summary: "`query` returns no rows on any live node, after every change on that node"),
                CheckEntry(
                    check: "eventually = \"empty\"", summary: "`query` returns no rows on any live node at some point in the window"),
                CheckEntry(
                    check: "at-rest = \"empty\"",
                    summary: "`query` returns no rows at the end, when all live nodes have the same versions"),
            ]
    }
}

extension Check.Invariant {
    var summary: String {
        switch self {
        case .noAcknowledgedWriteLost:
            "at the end, every live node has every acknowledged version, and its cells are present or superseded; during the "
                + "run, the same holds on the node that acknowledged it"
        case .bookkeepingMatchesRows:
            "each store's rows, clocks and bookkeeping agree; one node is checked per second, in turn, and all nodes at the end"
        case .eventsMatchQuery:
            "after each event that it receives, every client of a `subscribe` workload has the correct result of its query"
        case .confirmedIsHeld: "a node that confirms a transaction to its writer has it, and still has it after a crash"
        case .matchesOracle:
            "at the end, every live node that has all versions has the rows that an independent model of the merge predicts; "
                + "the check fails if no live node has all versions"
        case .ledgerMatchesStore:
            "at the end, the ledger of each node without pending store operations lists exactly the versions in its store"
        case .gapsWellFormed:
            "each node's ledger is well-formed: ranges are ascending and not adjacent, and no version is both partial and complete"
        case .noVersionFromNowhere: "no node has a version that its origin's store never had"
        case .noDuplicateApply: "no process reports the same version as complete twice"
        case .incarnationAscends: "each refutation by a process has a higher incarnation than the previous one"
        case .noResurrection:
            "a process that left, or was declared down without refuting it, never reappears with the same generation at the same observer"
        case .queuesBounded: "a node's queues and caches hold no more entries than `limits` allows"
        case .bytesBounded: "a node's queues and caches hold no more bytes than `limits` allows"
        }
    }
}

extension Check.Goal {
    var summary: String {
        switch self {
        case .converged:
            "all live nodes have equal ledgers and equal rows at some point in the window, which starts at `after` and lasts for `within`"
        case .membersAgree: "each live node lists exactly the live nodes as members, with their regions, at some point in the window"
        case .caughtUp: "all live nodes have every version that any live node had at `after`; this can pass while writes continue"
        }
    }
}

extension Check.Occasion {
    var summary: String {
        switch self {
        case .declaredDown: "a live node is declared down by a node that could reach it undisturbed for `grace` (10s)"
        case .suspected: "a node is suspected"
        case .refuted: "a node refutes a suspicion"
        case .lazyRepair: "a chunk arrives in response to a graft"
        case .syncRepair: "a sync session delivers data"
        case .datagramLost: "a datagram is lost"
        case .limitReached: "a bound of `Limits` is reached"
        case .malformedInput: "a node receives malformed input"
        case .chunkRefused: "a store rejects a chunk"
        case .storeFailed: "a store fails"
        case .laterKindSkipped: "a message, record, item or frame of a newer wire version is skipped"
        case .versionReused: "two acknowledged transactions get the same version of one actor; recorded only if nodes have simulated disks"
        }
    }
}
