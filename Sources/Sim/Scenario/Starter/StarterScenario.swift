import PatinaTOML

/// The commented scenario that `patina sim new` writes, with faults and rules to enable. It passes unless its migration and writes clash.
package struct StarterScenario: Sendable {
    let name: String
    var about: String
    /// The sections `[schema]` and `[[workload]]`.
    var application: String
    /// The `[[check]]` sections for the application's invariants.
    let rules: String
    /// What the user has to adjust.
    package var warnings: [String] = []
    /// The name of the migration that runs during the workloads.
    package var migration: String?
    /// The keys that name each of its transactions, and for those of the repeatable migrations that follow it.
    var transactions: [String] = []

    private var migrationSections: String {
        guard let first = transactions.first else { return "" }
        let later = transactions.dropFirst().enumerated().map { index, key in
            "# Move the partition here to test this transaction instead.\n"
                + "[[fault]]\nkind = \"ddl\"\n\(key)\nselect = \"node:0\"\nat = \"\(6_500 + 200 * index)ms\"\n\n"
        }
        return """
            # The run starts with the earlier migrations. Enable the partition below to test whether this one is safe during it.
            # If it removes something that your application no longer uses, remove that from the workloads too.
            [[fault]]
            id = "migration"
            kind = "ddl"
            \(first)
            select = "node:0"
            at = "3s"

            \(later.joined())# No write may be stranded in a table or column that the migration drops or converts.
            [[check]]
            metric = "host.unseen_writes"
            at_most = 0


            """
    }

    package var text: String {
        // A migration waits 2 seconds for the hosts that it cannot reach, so the partition must last longer.
        let (duration, drain, partition) = migration == nil ? ("8s", "4s", "1500ms") : ("16s", "9s", "4s")
        return """
            # Run this file with "patina sim run FILE". "patina sim show FILE" prints it with all defaults.
            format = 1
            name = \(TOMLText.quote(name))
            about = \(TOMLText.quote(about))

            [run]
            duration = "\(duration)"
            warmup = "1s"  # Then the workloads start.
            drain = "\(drain)"   # At the end there are no writes or faults, so that the nodes can converge.

            [topology]
            nodes = 3

            [[link]]
            latency = "2ms..10ms"

            [node]
            defaults = "agent"  # The nodes have the settings of an agent, and run all of its logic that can be simulated.

            \(application)

            \(migrationSections)# To inject a fault, remove the # from its lines. "patina sim faults" lists all kinds.

            # [[fault]]
            # kind = "partition"
            # sides = [["node:0"], ["rest"]]
            # at = "2s"
            # for = "\(partition)"

            # [[fault]]
            # kind = "crash"
            # select = "node:2"
            # at = "2500ms"
            # for = "1s"

            # "patina sim checks" lists the built-in checks.
            [[check]]
            eventually = "converged"
            after = "heal"
            within = "\(drain)"

            [[check]]
            always = "no-acked-write-lost"

            # A rule is a query that must return no rows: "at-rest" once the nodes have converged, or "always".

            \(rules)

            """
    }

    /// Turns lines of TOML into comments.
    static func commented(_ text: String) -> String {
        text.utf8.split(separator: UInt8(ascii: "\n")).map { "# " + String(decoding: $0, as: UTF8.self) }.joined(separator: "\n")
    }
}
