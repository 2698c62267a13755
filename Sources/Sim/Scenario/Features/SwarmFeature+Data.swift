import PatinaProtocol

/// The features of the store and of the controllers. Their retentions and thresholds are so small that the rare paths run in every seed.
extension SwarmFeature {
    static let data: [SwarmFeature] = [
        SwarmFeature(name: "conflicts", metrics: ["host.conflicts", "host.checked_reads"]) { draw in
            draw.workload("hot", ("every", "1s"))
            draw.workload("delete", ("every", "500ms"), ("keys", #"{ dist = "uniform", n = 30 }"#))
            draw.workload("service", ("every", "500ms"))
        },
        SwarmFeature(name: "latest-write-wins", metrics: ["host.conflicts"]) { draw in
            draw.set("node.db.latest_write_wins", "items")
        },
        SwarmFeature(name: "large-writes", bits: ["offers", "chunkParts"], metrics: ["host.split_transactions"]) { draw in
            draw.set("node.limits.chunk_bytes", among: "512B", "2KiB")
            let keys = #"{ dist = "uniform", n = 200 }"#
            draw.workload("upsert", ("every", "8s"), ("rows", "40"), ("row", "200B"), ("keys", keys))
            draw.workload("upsert", ("every", "20s"), ("row", draw.pick("10KiB", "40KiB")), ("keys", keys))
        },
        SwarmFeature(name: "confirmations", bits: ["positions"], metrics: ["confirmation.count", "host.confirmed_positions"]) { draw in
            draw.workload("upsert", ("every", "1s"), ("confirm", draw.pick("1", "2")))
            // Most of these find no row.
            draw.workload("delete", ("every", "1s"), ("confirm", "1"), ("keys", #"{ dist = "uniform", n = 1000 }"#))
        },
        SwarmFeature(
            name: "interactive", metrics: ["host.shared_syncs", "host.early_syncs", "host.restored_groups", "host.evicted_leases"]
        ) { draw in
            let (node, start) = ("node:\(draw.random.below(draw.nodes))", draw.moment())
            // A long handover needs its burst of writes to commit before the restart.
            draw.set("node.interactive", draw.has("long-handovers") ? "10%" : "90%")
            draw.set("node.lease_timeout", "30ms")
            // Transactions share a sync only if they wait together.
            let window = (from: Quantity.print(start), to: Quantity.print(start + .milliseconds(15)))
            let keys = ("keys", #"{ dist = "uniform", n = 20 }"#)
            draw.workload("upsert", ("rate", "2000/s"), keys, ("at", node), ("from", window.from), ("to", window.to))
            let (feature, kind) = draw.pick(("power-losses", "power-loss"), ("power-losses", "torn-write"), ("disk-errors", "disk-full"))
            if draw.has(feature) { draw.fault(kind, at: start + .milliseconds(5 + draw.random.below(40)), [("select", node)]) }
        },
        SwarmFeature(name: "subscriptions", faultKinds: ["client-away", "client-slow"], metrics: ["subscription.count"]) { draw in
            draw.workload("subscribe", ("at", "node:0-1"), ("query", "SELECT id, name FROM items WHERE id < 20"))
            for kind in ["client-away", "client-slow"] { draw.sometimes(kind, ("select", "node:0-1")) }
            // A row comes and goes within milliseconds.
            let start = draw.moment()
            let window = (from: Quantity.print(start), to: Quantity.print(start + .milliseconds(200)))
            let keys = ("keys", #"{ dist = "uniform", n = 1 }"#)
            for kind in ["upsert", "delete"] {
                draw.workload(kind, ("rate", "200/s"), keys, ("at", "node:0"), ("from", window.from), ("to", window.to))
            }
        },
        SwarmFeature(name: "snapshots", bits: ["snapshots"], metrics: ["copies.installed"]) { draw in
            draw.set("node.sync.copy_above", "1KiB")
            // A shared schema stands still until a transfer whose sender is gone has been abandoned.
            if draw.has("shared-schema") || draw.has("dropped-tables") { draw.settle(within: SnapshotLimits.stall + .seconds(10)) }
        },
        SwarmFeature(name: "audits", faultKinds: ["foreign-write"], metrics: ["audit.mended"]) { draw in
            draw.set("node.sync.audit_interval", "6s")
            // Two hosts cannot outvote each other.
            guard draw.pick(true, false), draw.survivors > 2 else { return }
            // A node that has collected tombstones cannot tell whether a row should exist.
            let damage = draw.has("tombstones") ? "change" : draw.pick("change", "delete")
            draw.fault("foreign-write", [("select", "node:0"), ("does", damage), ("at", "heal + 45s")])
            // A pass of the audit takes a sync session for each table, and DDL creates many.
            draw.drain(for: .seconds(draw.has("shared-schema") || draw.has("dropped-tables") ? 300 : 180))
        },
        SwarmFeature(name: "tombstones", metrics: ["host.collectors"], needsShortFaults: true) { draw in
            draw.set("node.disk.tombstone_retention", FeatureDraw.tombstoneRetention)
            draw.set("node.disk.maintenance_interval", "4s")
            draw.workload("delete", ("every", "500ms"), ("keys", #"{ dist = "uniform", n = 60 }"#))
        },
        SwarmFeature(name: "table-pauses", faultKinds: ["table-pause"], bits: ["pauses"], metrics: ["host.withheld_groups"]) { draw in
            let time = draw.moment()
            draw.fault("table-pause", at: time, [("select", "node:0-1")])
            // If refused versions are lost with a removed host, the resumption, the refusals and the withheld versions time out in turn.
            if draw.survivors < draw.nodes { draw.settle(within: .seconds(150)) }
            // A host catches up on what was written before and during the pause.
            if draw.pick(true, false) { draw.fault("crash", at: time - .seconds(2), [("for", "3s")]) }
        },
        SwarmFeature(name: "schema-files", faultKinds: ["schema-change"]) { draw in
            let sql = ("sql", FeatureDraw.list(draw.files + [FeatureDraw.tagsTable]))
            let time = draw.moment()
            draw.add("fault", [("id", "tags"), ("kind", "schema-change"), ("select", "1 random"), ("at", Quantity.print(time)), sql])
            draw.fault("schema-change", at: time + .seconds(4), [("select", "*"), sql])
            draw.workload("upsert", ("table", "tags"), ("schema", "tags"), ("every", "500ms"))
        },
    ]

    private static let oneKindOfSchema = [(feature: "schema-files", reason: "a cluster has either schema files or a shared schema")]

    private static let services = SwarmFeature(
        name: "services", faultKinds: ["register", "deregister", "drain", "backend-failure", "random-service", "put"],
        bits: ["builtInsFirst", "builtInDependencies", "checkEvidence"],
        metrics: ["host.live_instances", "host.dead_instances", "host.bridged_restarts", "host.watched_changes"], fewestNodes: 2
    ) { draw in
        draw.set("node.availability.last_known_time", among: "20s", "300s")
        let (web, database) = (("services", #"["web"]"#), ("services", #"["db"]"#))
        draw.fault("register", at: .seconds(3), [("select", "*"), web])
        draw.fault("register", at: .seconds(3), [("select", "node:1"), database, ("check", draw.pick("tcp", "ttl", "none"))])
        for kind in ["deregister", "drain", "backend-failure"] { draw.sometimes(kind, web) }
        draw.sometimes("put", ("pairs", #"["web/port=80"]"#))
        // The bounds apply only some time after a fault, so deployments go on after the last one.
        let end = ("to", draw.hasCalmPeriod ? "heal" : "heal + 25s")
        draw.repeatedly("random-service", every: .seconds(1), ("services", #"["web", "api", "cache"]"#), end)
        guard draw.hasCalmPeriod else { return }
        if draw.pick(true, false) { return draw.fault("restart", at: .seconds(64), [("select", "node:1")]) }
        let node = ("select", "node:\(draw.random.below(draw.nodes))")
        draw.fault("disk-full", at: .seconds(34), [node, ("for", "heal")])
        // A disk is full only for a database that grows.
        draw.workload("upsert", ("every", "1s"), ("row", "8KiB"), ("keys", #"{ dist = "sequential" }"#), ("from", "34s"), ("to", "42s"))
        draw.fault("backend-failure", at: .seconds(44), [node, web, ("for", "heal")])
    }

    /// Two hosts migrate for the whole run, or up to five in a burst, as in a deployment. Only then do migrations often meet each other.
    private static func drawHistory(_ draw: inout FeatureDraw) {
        var random = draw.random.fork("burst")
        guard draw.isStretched || random.below(2) == 0 else {
            return draw.repeatedly("random-history", every: .milliseconds(400), ("select", "2 random"))
        }
        let length = Duration.seconds(draw.isStretched ? 11 : 6)
        let (peak, isSplit) = (max(draw.moment(), .seconds(3) + length), random.below(2) == 0)
        let (from, to) = (Quantity.print(peak - length), Quantity.print(peak + .milliseconds(isSplit ? 2_000 : 500)))
        draw.fault("random-history", [("select", "node:0-\(min(draw.nodes, 5) - 1)"), ("every", "exp(100ms)"), ("from", from), ("to", to)])
        if isSplit { draw.fault("partition-halves", at: peak, [("for", "4s")]) }
    }

    static let controllers: [SwarmFeature] = [
        SwarmFeature(
            name: "shared-schema", faultKinds: ["random-ddl", "random-migration", "random-history", "ddl"],
            bits: ["sharedSchema", "migrations", "leaseStages", "migrationsNeedAllHosts"],
            recordKinds: ["schema", "schema_history", "schema_seen"],
            metrics: [
                "host.refused_ddl", "host.migration_leases", "host.migration_retries", "host.unseen_writes", "host.reverted_columns",
                "host.serial_rows",
            ], exclusions: oneKindOfSchema
        ) { draw in
            // Together, their migrations would hold the writes of a troubled cluster most of the time.
            if draw.isStretched ? draw.pick(true, true, true, false) : draw.pick(true, false) {
                drawHistory(&draw)
            } else {
                draw.repeatedly("random-ddl", every: .seconds(2))
                draw.repeatedly("random-migration", every: .seconds(2), ("select", "2 random"))
            }
            if draw.survivors == draw.nodes, draw.pick(true, false, false, false) { draw.set("node.db.migrations", "all-hosts") }
            // A version without the cells of a dropped column waits 30 seconds for a peer that has them.
            draw.settle(within: .seconds(70))
            draw.fault("ddl", [("sql", #"["CREATE INDEX IF NOT EXISTS items_name ON items (name)"]"#)])
        },
        SwarmFeature(
            name: "dropped-tables", faultKinds: ["random-drop"], metrics: ["host.reverts", "host.purged_tables"],
            exclusions: oneKindOfSchema
        ) { draw in
            draw.set("node.db.drop_retention", "8s")
            draw.set("node.disk.maintenance_interval", "4s")
            draw.repeatedly("random-drop", every: .seconds(1))
        },
        SwarmFeature(name: "keys", faultKinds: ["random-kv"], bits: ["builtInTables"], metrics: ["host.key_purges"]) { draw in
            draw.set("node.db.key_retention", "16s")
            draw.repeatedly("random-kv", every: .milliseconds(500))
        },
        SwarmFeature(
            name: "identities", faultKinds: ["random-serial"], recordKinds: ["identity_ranges"],
            metrics: ["host.identities", "host.retired_ranges"]
        ) { draw in
            draw.repeatedly("random-serial", every: .milliseconds(300), ("bits", draw.pick("16", "32", "64")))
        },
        SwarmFeature(name: "tokens", faultKinds: ["random-token"], recordKinds: ["token"], metrics: ["host.revoked_tokens"]) { draw in
            draw.repeatedly("random-token", every: .milliseconds(700))
        },
        services,
        SwarmFeature(name: "isolation", metrics: ["host.isolations"]) { draw in
            draw.fault("partition-one", at: .seconds(4 + draw.random.below(3)), [("for", "12s")])
        },
        SwarmFeature(name: "long-absences", faultKinds: ["absence"], metrics: ["host.reported_losses"], needsShortFaults: true) { draw in
            var beyond = draw.pick(draw.has("keys") ? "keys" : "members", draw.has("dropped-tables") ? "tables" : "members")
            if beyond == "members" { draw.set("node.swim.forget_down_after", "15s") }
            if draw.has("tombstones") {
                beyond = "tombstones"
                // Refused versions are retried with backoff, and only then can an audit find the differences.
                draw.drain(for: .seconds(100))
                // Nothing else finds a deletion that a running host has missed.
                if !draw.has("audits") { draw.set("node.sync.audit_interval", "6s") }
                draw.mayDiffer = true
            }
            let keys = [("beyond", beyond), ("by", draw.pick("4s", "15s")), ("as", draw.pick("partition", "partition", "crash", "pause"))]
            draw.fault("absence", at: .seconds(4 + draw.random.below(7)), keys)
        },
    ]
}
