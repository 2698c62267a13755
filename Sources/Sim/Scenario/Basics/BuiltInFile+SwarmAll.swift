extension BuiltInFile {
    static let swarmAllText = """
        format = 1
        name = "swarm-all"
        about = "Agents for swarms: each seed combines a random subset of all features, with their settings, workloads and faults."

        [run]
        duration = "60s"
        drain = "45s"

        [topology]
        nodes = 3
        join = { via = "first", over = "500ms" }

        [[link]]
        latency = "1ms..8ms"

        [node]
        defaults = "agent"

        [[workload]]
        kind = "upsert"
        rate = "4/s"
        keys = { dist = "zipf", n = 60, s = 0.7 }
        columns = "one"

        [[workload]]
        kind = "upsert"
        table = "services"
        rate = "2/s"
        keys = { dist = "sequential" }

        [[check]]
        always = "no-acked-write-lost"

        [[check]]
        always = "matches-oracle"

        [[check]]
        always = "bookkeeping-matches-rows"

        [[check]]
        always = "ledger-matches-store"

        [[check]]
        always = "gaps-well-formed"

        [[check]]
        always = "no-resurrection"

        [[check]]
        always = "queues-bounded"

        [[check]]
        always = "events-match-query"

        [[check]]
        always = "confirmed-is-held"

        [[check]]
        never = "version-reused"

        [[check]]
        never = "malformed-input"

        [[check]]
        eventually = "converged"
        after = "heal"
        within = "45s"

        [[check]]
        eventually = "members-agree"
        after = "heal"
        within = "45s"

        [swarm]
        features = ["*"]

        """
}
