/// Defines the terms in a report for readers who know databases but not Patina.
enum Glossary {
    private struct Term {
        let word: String
        let meaning: String
        /// The definition is shown next to any text that contains one of these keywords.
        let signs: [String]

        init(_ word: String, _ meaning: String, signs: [String] = []) { (self.word, self.meaning, self.signs) = (word, meaning, signs) }
    }

    private static let terms = [
        Term(
            "node", "A machine with its own replica of the whole database. Nodes are numbered from 0. A live node is one that is running."),
        Term("seed", "The number that determines every random choice in a run, such as what clients write and how long messages take."),
        Term("fault", "A failure that the scenario injects, such as a network partition, a crash or a slow disk."),
        Term("heal", "The time at which the last temporary fault has ended.", signs: ["after heal"]),
        Term("check, rule", "A property that the run must satisfy. A rule is a check of your own: a query for rows that must not exist."),
        Term("violation", "The point at which a check was observed to fail. The cause is earlier, sometimes much earlier."),
        Term("not evaluated", "The run could not determine the result of the check. This does not count as a pass."),
        Term(
            "version",
            "The changes of one transaction, numbered by the node that ran it. “{36-59} of node:1” means its transactions 36 to 59.",
            signs: ["version", "} of "]),
        Term(
            "acknowledged", "The client received confirmation that its transaction is committed. Other nodes receive it later.",
            signs: ["acknowledged"]),
        Term(
            "ledger", "A node’s version vector: the versions that it has. If ledgers differ, some node is missing transactions.",
            signs: ["ledger"]),
        Term(
            "groups", "Sets of nodes that agree with each other.",
            signs: [" groups;"]),
        Term("chunk", "A part of a version that fits into one message.", signs: ["chunk"]),
        Term("propagation", "The time from the commit of a write at one node until another node shows it.", signs: ["propagation"]),
        Term("p50, p99", "The median and the 99th percentile of the samples.", signs: ["p50", "p99"]),
        Term(
            "membership",
            "Nodes probe each other with SWIM. A node that does not respond is suspected, and declared down unless it refutes "
                + "the suspicion in time.",
            signs: ["member", "suspect", "declared", "refute"]),
        Term(
            "incarnation", "A counter that a node raises to refute a suspicion; its generation counts its starts.",
            signs: ["incarnation", "generation"]),
        Term("broadcast", "A node pushes each write to the others immediately.", signs: ["broadcast"]),
        Term(
            "sync", "Anti-entropy: two nodes compare their ledgers and fetch what broadcast missed, for example after a partition.",
            signs: ["sync"]),
        Term("datagram", "One packet on the network.", signs: ["datagram"]),
        Term("oracle", "An independent reference implementation of the merge, which computes the expected rows.", signs: ["oracle"]),
        Term("trace hash", "A digest of all events. Two simulated runs with the same trace hash are identical."),
    ]

    static var all: Fragment { list(terms) }

    /// The definitions of the terms that occur in a sentence.
    static func terms(in sentence: String) -> Fragment {
        list(terms.filter { term in term.signs.contains { sentence.contains($0) } })
    }

    private static func list(_ terms: [Term]) -> Fragment {
        terms.isEmpty ? "" : "<dl>\(terms.map { term -> Fragment in "<dt>\(term.word)</dt><dd>\(term.meaning)</dd>\n" })</dl>\n"
    }
}
