/// The contents of the built-in files. `BuiltInFileTests` fails when one differs from the file in the repository.
extension BuiltInFile {
    static let partitionHealText = """
        format = 1
        name = "partition-heal"
        about = "Two halves lose each other under writes, find each other again, and a crashed node comes back; all agree within seconds."

        [run]
        duration = "105s"
        warmup = "10s"
        drain = "20s"
        seeds = { from = 1, count = 25 }

        [topology]
        nodes = 20

        [[link]]
        latency = { model = "exp", min = "2ms", mean = "3ms" }
        loss = "0.1%"
        duplicate = "0.1%"
        reorder = "0.5%"
        bandwidth = "1Gbit/s"

        [[workload]]
        kind = "upsert"
        table = "items"
        rate = "8/s"
        keys = { dist = "zipf", n = 500, s = 1.0 }
        columns = "one"
        from = "warmup"
        to = "heal"

        [[workload]]
        kind = "delete"
        table = "items"
        rate = "1/s"
        keys = { dist = "zipf", n = 500, s = 1.0 }

        [[workload]]
        kind = "upsert"
        table = "services"
        every = "5s"
        rows = 10
        keys = { dist = "uniform", n = 400 }

        # The story: half of the cluster is gone for 30 to 60 s, and comes back.
        [[fault]]
        id = "cut"
        kind = "partition"
        sides = [["50%"], ["rest"]]
        at = "15s"
        for = "30s..60s"

        [[fault]]
        id = "crash"
        kind = "crash"
        select = "1 random"
        at = "cut.end + 2s"
        for = "3s..8s"

        # What differs from seed to seed: further crashes and small cuts, at any time.
        [[fault]]
        id = "bad-luck"
        kind = "crash"
        select = "1 random"
        every = "exp(20s)"
        for = "1s..20s"

        [[fault]]
        id = "flaky"
        kind = "partition"
        sides = [["10%"], ["rest"]]
        direction = "a->b"
        every = "exp(30s)"
        for = "1s..10s"

        [[check]]
        always = "matches-oracle"

        [[check]]
        always = "bookkeeping-matches-rows"

        [[check]]
        always = "no-acked-write-lost"

        [[check]]
        eventually = "caught-up"
        after = "cut.end"
        within = "15s"

        [[check]]
        eventually = "converged"
        after = "heal"
        within = "15s"

        [[check]]
        never = "malformed-input"

        [[check]]
        never = "chunk-refused"

        [[check]]
        sometimes = "lazy-repair"

        [[check]]
        sometimes = "sync-repair"

        [[check]]
        sometimes = "suspected"

        """

    static let restartThreeText = """
        format = 1
        name = "restart-three"
        about = "What the demonstration does live: three nodes on one machine, one is killed under writes, comes back and catches up."

        [run]
        duration = "40s"
        warmup = "3s"
        drain = "15s"

        [topology]
        nodes = 3

        [[link]]
        latency = "50us..150us"

        [[workload]]
        kind = "upsert"
        table = "items"
        rate = "100/s"
        keys = { dist = "sequential" }
        at = "node:0"

        [[fault]]
        id = "kill"
        kind = "crash"
        select = "node:2"
        at = "10s"
        for = "5s"

        [[check]]
        always = "bookkeeping-matches-rows"

        [[check]]
        always = "no-acked-write-lost"

        [[check]]
        eventually = "caught-up"
        after = "kill.end"
        within = "10s"

        [[check]]
        eventually = "converged"
        after = "heal"
        within = "5s"

        [[check]]
        never = "malformed-input"

        [[check]]
        sometimes = "sync-repair"

        """

    static let swarmFiveText = """
        format = 1
        name = "swarm-five"
        about = "Five nodes for swarms: links, protocol settings and faults differ from seed to seed, and nothing may be lost or left \
        behind."

        [run]
        duration = "60s"
        warmup = "10s"
        drain = "20s"
        seeds = { from = 1, count = 5 }

        [topology]
        nodes = 5

        [[link]]
        latency = { model = "exp", min = "1ms", mean = "2ms" }
        loss = "0.5%"
        duplicate = "0.1%"
        reorder = "0.5%"

        # With disks nodes run all that agents do with their databases: shared commits, readers, checkpoints, maintenance.
        [node]
        disk.simulated = true
        disk.synchronous = "full"
        disk.maintenance_interval = "15s"
        sync.audit_interval = "8s"

        [[workload]]
        kind = "upsert"
        table = "items"
        rate = "10/s"
        keys = { dist = "zipf", n = 200, s = 1.0 }
        columns = "one"

        [[workload]]
        kind = "delete"
        table = "items"
        rate = "1/s"
        keys = { dist = "zipf", n = 200, s = 1.0 }

        [[fault]]
        id = "cut"
        kind = "partition"
        sides = [["50%"], ["rest"]]
        at = "12s"
        for = "5s..15s"

        [[fault]]
        id = "crash"
        kind = "crash"
        select = "1 random"
        every = "exp(15s)"
        for = "1s..10s"

        [[check]]
        always = "matches-oracle"

        [[check]]
        always = "bookkeeping-matches-rows"

        [[check]]
        always = "no-acked-write-lost"

        [[check]]
        eventually = "converged"
        after = "heal"
        within = "18s"

        [[check]]
        never = "malformed-input"

        [[check]]
        never = "chunk-refused"

        [[check]]
        sometimes = "lazy-repair"

        [[check]]
        sometimes = "sync-repair"

        [[check]]
        sometimes = "refuted"

        [swarm]
        vary = [
            "link.*.loss 0..20%",
            "link.*.latency x0.1..x10",
            "link.*.reorder 0..10%",
            "node.swim.period x0.5..x2",
            "node.broadcast.announce_interval",
            "node.broadcast.graft_delay",
            "node.sync.minimum_interval",
            "node.sync.settle_time",
            "node.disk.write x0.2..x10",
            "workload.*.every x0.3..x3",
            "fault.*",
        ]
        faults = { kinds = "15%", strike = "4%" }
        chaos = { sites = "25%", fire = "5%" }

        """

    static let fly19Text = """
        # Nineteen regions of Fly.io, named by their airports, with weights that add to 4,453 nodes.
        #
        # The weights of sjc, ord, dfw, iad and jnb (the smallest) are those of a cluster that was once described in public; the weights \
        of the
        # other fourteen are ours, chosen so that the sum is right. Coordinates are those of the airports, to a tenth of a degree.
        # A scenario names this file with `regions = "fly-19"`.
        regions = [
            { name = "sjc", lat = 37.4, lon = -121.9, weight = 682 },
            { name = "ord", lat = 42.0, lon = -87.9, weight = 559 },
            { name = "dfw", lat = 32.9, lon = -97.0, weight = 528 },
            { name = "iad", lat = 38.9, lon = -77.5, weight = 442 },
            { name = "ams", lat = 52.3, lon = 4.8, weight = 380 },
            { name = "fra", lat = 50.0, lon = 8.6, weight = 321 },
            { name = "lhr", lat = 51.5, lon = -0.5, weight = 287 },
            { name = "ewr", lat = 40.7, lon = -74.2, weight = 268 },
            { name = "lax", lat = 33.9, lon = -118.4, weight = 214 },
            { name = "sin", lat = 1.4, lon = 104.0, weight = 178 },
            { name = "nrt", lat = 35.8, lon = 140.4, weight = 139 },
            { name = "syd", lat = -33.9, lon = 151.2, weight = 116 },
            { name = "cdg", lat = 49.0, lon = 2.5, weight = 98 },
            { name = "yyz", lat = 43.7, lon = -79.6, weight = 71 },
            { name = "mia", lat = 25.8, lon = -80.3, weight = 54 },
            { name = "gru", lat = -23.4, lon = -46.5, weight = 47 },
            { name = "arn", lat = 59.7, lon = 17.9, weight = 31 },
            { name = "bom", lat = 19.1, lon = 72.9, weight = 22 },
            { name = "jnb", lat = -26.1, lon = 28.2, weight = 16 },
        ]

        """
}
