/// The words of a report that somebody who has only used a database cannot know.
enum Glossary {
    private struct Term {
        let word: String
        let meaning: String
        /// A sentence that has one of these needs the term.
        let signs: [String]

        init(_ word: String, _ meaning: String, signs: [String] = []) { (self.word, self.meaning, self.signs) = (word, meaning, signs) }
    }

    private static let terms = [
        Term("node", "A machine with its own copy of the whole database. They are numbered from 0; a live one is running."),
        Term("seed", "The number from which all chance of a run follows: who writes what when, and how long each message takes."),
        Term("fault", "Something that the scenario breaks on purpose: a partition of the network, a crash, a slow disk."),
        Term("heal", "The moment by which every fault that ends at all has ended.", signs: ["after heal"]),
        Term("check, rule", "What has to hold. A rule is a check of your own: a query for rows that must not exist."),
        Term("violation", "A check is seen not to hold. The cause lies before that moment, sometimes long before."),
        Term("not judged", "The run could not tell whether the check holds. That is no pass."),
        Term(
            "version", "What one transaction changed, numbered by the node that ran it. “{36-59} of node:1” are its transactions 36 to 59.",
            signs: ["version", "} of "]),
        Term("acknowledged", "The client was told that its transaction is committed. Other nodes get it later.", signs: ["acknowledged"]),
        Term(
            "ledger", "A node’s list of the versions that it has. Where ledgers differ, some node still lacks transactions.",
            signs: ["ledger"]),
        Term(
            "groups", "Sets of nodes that agree with each other. The long hexadecimal numbers are digests: equal ones mean equal contents.",
            signs: [" groups;"]),
        Term("chunk", "A part of a version that fits into one message.", signs: ["chunk"]),
        Term("propagation", "The time from the commit of a write at one node until another node shows it.", signs: ["propagation"]),
        Term("p50, p99", "Half of the measurements (the median), or 99 of 100, are at most so large.", signs: ["p50", "p99"]),
        Term(
            "membership",
            "Nodes probe each other. One that does not answer is suspected, and declared down unless it refutes that in time.",
            signs: ["member", "suspect", "declared", "refute"]),
        Term(
            "incarnation", "A counter that a node raises to refute a suspicion; its generation counts its starts.",
            signs: ["incarnation", "generation"]),
        Term("broadcast", "A node sends each write to the others at once.", signs: ["broadcast"]),
        Term(
            "sync", "Two nodes compare their ledgers and fetch what broadcast lost. That is how a partition is made up for.",
            signs: ["sync"]),
        Term("datagram", "One packet on the network.", signs: ["datagram"]),
        Term("oracle", "A second, independent implementation of the merge, which says what the rows must be.", signs: ["oracle"]),
        Term("trace hash", "A digest of everything that happened: two simulated runs with the same one are the same run."),
    ]

    static var all: Fragment { list(terms) }

    /// Those that a sentence uses; empty when there are none.
    static func terms(in sentence: String) -> Fragment {
        list(terms.filter { term in term.signs.contains { sentence.contains($0) } })
    }

    private static func list(_ terms: [Term]) -> Fragment {
        terms.isEmpty ? "" : "<dl>\(terms.map { term -> Fragment in "<dt>\(term.word)</dt><dd>\(term.meaning)</dd>\n" })</dl>\n"
    }
}
