import PatinaTOML

/// The commented scenario that `patina sim new` writes. It passes as written, and has faults and rules to enable.
package struct StarterScenario: Sendable {
    let name: String
    let about: String
    /// The sections `[schema]` and `[[workload]]`.
    let application: String
    /// The `[[check]]` sections for the application's invariants.
    let rules: String
    /// The tables whose constraints reject the generated values. Their workloads are comments.
    package var rejectingTables: [String] = []

    package var text: String {
        """
        # Run this file with "patina sim run FILE". "patina sim show FILE" prints it with all defaults.
        format = 1
        name = \(TOMLText.quote(name))
        about = \(TOMLText.quote(about))

        [run]
        duration = "8s"
        warmup = "1s"  # The cluster forms. Then the workloads start.
        drain = "4s"   # At the end there are no writes or faults, so that the nodes can converge.

        [topology]
        nodes = 3
        join = { via = "first", over = "100ms" }

        [[link]]
        latency = "2ms..10ms"

        [node]
        defaults = "agent"  # The nodes have the settings of an agent, and run all of its logic that can be simulated.

        \(application)

        # To inject a fault, remove the # from its lines. "patina sim faults" lists all kinds.

        # [[fault]]
        # kind = "partition"
        # sides = [["node:0"], ["rest"]]
        # at = "2s"
        # for = "1500ms"

        # [[fault]]
        # kind = "crash"
        # select = "node:2"
        # at = "2500ms"
        # for = "1s"

        # "patina sim checks" lists the built-in checks.
        [[check]]
        eventually = "converged"
        after = "heal"
        within = "4s"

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
