import PatinaProtocol

/// The features that replace, copy or remove hosts and their files.
extension SwarmFeature {
    static let lifecycle: [SwarmFeature] = [
        SwarmFeature(name: "wipes", faultKinds: ["wipe", "image"], bits: ["standings", "founder"]) { draw in
            let kind = draw.pick("wipe", "image")
            for _ in 0..<draw.pick(1, 2) { draw.fault(kind) }
        },
        SwarmFeature(name: "reused-addresses", faultKinds: ["reused-address"], bits: ["clusterIdentity"], needsShortFaults: true) { draw in
            // Until the former members are declared down, a lost datagram lets rows cross.
            draw.fault(
                "reused-address", at: .seconds(4 + draw.random.below(12)), [("select", "node:1-2"), ("down", "12s"), ("for", "17s")])
        },
        SwarmFeature(name: "clones", faultKinds: ["clone"], otherProbes: [imageProbe]) { draw in
            // A removal names an actor ID, so a clone would share the fate of a removed host.
            let (first, all) = (draw.random.below(draw.survivors), ("of", "node:0-\(draw.survivors - 1)"))
            // Instances of a machine image start together.
            let isImage = draw.isStretched && first + 1 < draw.survivors && draw.survivors > 2 && draw.pick(true, false)
            draw.fault("clone", [("select", isImage ? "node:\(first)-\(first + 1)" : "node:\(first)"), all])
        },
        SwarmFeature(name: "restores", faultKinds: ["restore-backup", "restore"], metrics: ["host.destroyed_versions"]) { draw in
            for _ in 0..<draw.pick(1, 2) { draw.restoreBackup(of: draw.random.below(draw.nodes), at: draw.moment()) }
        },
        SwarmFeature(name: "rollbacks", faultKinds: ["disk-rollback"]) { draw in
            for _ in 0..<draw.pick(1, 2) {
                let (node, time) = (draw.random.below(draw.nodes), draw.moment())
                // A snapshot may be older than the running process.
                if draw.pick(true, false) { draw.fault("crash", at: time - .seconds(2), [("select", "node:\(node)"), ("for", "200ms")]) }
                draw.restore("disk-rollback", of: node, at: time)
            }
        },
        SwarmFeature(name: "ephemeral-hosts", metrics: ["host.expired_members"]) { draw in
            let select = ("select", "node:\(draw.nodes - 1 - draw.random.below(draw.nodes / 2))-\(draw.nodes - 1)")
            draw.add("node.where", [select, ("swim.ephemeral", "true")])
            draw.sometimes(draw.pick("crash", "wipe"), ("select", draw.lastNode))
        },
        SwarmFeature(
            name: "removals", faultKinds: ["remove", "force-leave", "permanent-crash", "shutdown"], bits: ["clusterRecords"],
            recordKinds: ["removal"], metrics: ["removal.informed"]
        ) { draw in
            let target = [("select", draw.lastNode)]
            let departure = draw.pick("remove", "permanent-crash", "shutdown")
            // Without a CA, simulated hosts have no denial file. A removed host goes on writing, and a wiped one would accept those writes
            // later than tombstone GC allows.
            let time = departure == "remove" && draw.has("tombstones") && draw.has("wipes") ? draw.lateMoment() : nil
            draw.fault(departure, at: time, target + (departure == "remove" ? [("by", "node:0")] : []))
            draw.fault("force-leave", [("select", "node:1-\(draw.nodes - 1)"), ("by", "node:0"), ("every", "6s")])
            // A host that is gone for good must be removed, or its last writes count as lost.
            draw.fault("remove", target + [("by", "node:0"), ("at", "heal + 2s")])
        },
        SwarmFeature(
            name: "retirements", metrics: ["host.retirements"], exclusions: [("removals", "both remove the last host")], fewestNodes: 4
        ) { draw in
            let (site, time) = ("node:\(draw.survivors)-\(draw.nodes - 1)", draw.moment())
            let (first, before) = ("node:\(draw.survivors)", time - draw.length(upTo: .seconds(2)))
            let window = [("from", Quantity.print(before)), ("to", Quantity.print(time))]
            draw.add("workload", [("kind", "upsert"), ("at", first), ("rate", draw.exactly(perMinute: 600))] + window)
            if draw.pick(true, true, false) {
                draw.fault("partition", at: before, [("sides", #"[["\#(site)"], ["rest"]]"#), ("for", "8s")])
            }
            draw.fault("shutdown", at: time, [("select", first)])
            draw.fault("shutdown", at: time + draw.length(upTo: .seconds(3)), [("select", draw.lastNode)])
            draw.fault("remove", [("select", site), ("by", "node:0"), ("at", "heal + 2s")])
        },
    ]

    private static let imageProbe = Probe(name: "clones: two instances of an image") { report in
        report.faults.contains { $0.kind == "clone" && $0.nodes?.count == 2 && $0.shortfall == nil }
    }
}

extension FeatureDraw {
    mutating func restoreBackup(of node: Int, at time: Duration) {
        guard let reservation = pick("kept", "lost", nil) else { return restore("restore", of: node, at: time) }
        restore("restore-backup", of: node, at: time, [("reservation", reservation)])
    }
}
