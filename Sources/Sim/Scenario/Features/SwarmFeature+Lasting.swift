import PatinaProtocol

/// The conditions that last for minutes, until the faults heal. Each affects one host, and something else happens to that host meanwhile.
extension SwarmFeature {
    static let lasting: [SwarmFeature] = [
        condition("lasting-rollout", kind: "schema-change", excluding: ["schema-files", "shared-schema", "dropped-tables"]) {
            draw, host, start in
            var files = draw.files
            let addsTable = draw.pick(true, false)
            if addsTable { files.append(FeatureDraw.tagsTable) } else { files[0] = Scenario.builtInSchemaWithZone }
            let sql = ("sql", FeatureDraw.list(files))
            let others = (0..<draw.nodes).filter { $0 != host }.prefix(1 + draw.random.below(draw.nodes - 1))
            let select = ("select", "node:" + others.map(String.init).joined(separator: ","))
            draw.add("fault", [("id", "rollout"), ("kind", "schema-change"), select, ("at", Quantity.print(start)), sql])
            draw.fault("schema-change", [("select", "*"), ("at", "heal"), sql])
            guard addsTable else { return }
            draw.workload("upsert", ("table", "tags"), ("schema", "rollout"), ("every", "1s"), ("keys", #"{ dist = "uniform", n = 20 }"#))
        },
        condition("lasting-pause", kind: "table-pause", excluding: ["table-pauses"]) { draw, _, start in
            draw.fault(
                "table-pause", at: start, [("select", "node:0-1"), ("tables", draw.pick(#"["items"]"#, #"["services"]"#)), untilHeal])
        },
        condition("thin-link", kind: "node-bandwidth") { draw, host, start in
            let rate = ("rate", "\(draw.random.logUniform(256...4_096))kbit/s")
            draw.fault("node-bandwidth", at: start, [("select", "node:\(host)"), rate, untilHeal])
        },
        condition("backlog", kind: "node-bandwidth") { draw, host, start in
            draw.fault("node-bandwidth", at: start, [("select", "node:\(host)"), ("direction", "in"), ("rate", "256kbit/s"), untilHeal])
            // The link carries 32 KB a second, so the import takes between 10 seconds and a minute to arrive.
            let (total, size) = (draw.random.logUniform(320...1_920), draw.random.logUniform(4...64))
            // A larger import would exceed the default threshold of snapshots.
            if draw.pick(true, false) { draw.set("node.sync.copy_above", "64KiB") }
            start += draw.length(from: .seconds(2), upTo: draw.heal / 4)
            draw.workload(
                "upsert", ("table", "services"), ("at", "node:\(draw.peer(of: host))"), ("row", "\(size)KiB"),
                ("keys", #"{ dist = "uniform", n = 100000 }"#), ("rate", draw.exactly(perMinute: total * 20 / size)),
                ("from", Quantity.print(start)), ("to", Quantity.print(start + .seconds(3))))
        },
        condition("broken-link", kind: "partition", fewestNodes: 3) { draw, host, start in
            draw.fault("partition", at: start, [("sides", #"[["node:\#(host)"], ["node:\#(draw.peer(of: host))"]]"#), untilHeal])
        },
        condition("start-loop", kind: "start-loop", faultKinds: ["start-loop"]) { draw, host, start in
            draw.fault(
                "start-loop", at: start + draw.length(from: .seconds(5), upTo: draw.heal / 3), [("select", "node:\(host)"), untilHeal])
        },
    ]

    private static let untilHeal = ("for", "heal")

    private static func condition(
        _ name: String, kind: String, faultKinds: [String] = [], excluding: [String] = [], fewestNodes: Int = 2,
        _ body: @escaping @Sendable (inout FeatureDraw, _ host: Int, _ start: inout Duration) -> Void
    ) -> SwarmFeature {
        let probe = Probe(name: "\(name): fault \(kind)") {
            $0.faults.contains { $0.kind == kind && $0.strikes > 0 && $0.shortfall == nil }
        }
        return SwarmFeature(
            name: name, faultKinds: faultKinds, otherProbes: faultKinds.isEmpty ? [probe] : [],
            exclusions: excluding.map { ($0, "both change the schema or pause tables") }, isLasting: true, fewestNodes: fewestNodes
        ) { draw in
            // Node 1 has the only instance of a service.
            let host = draw.pick(1, draw.random.below(draw.survivors))
            var start = draw.length(from: .seconds(4), upTo: .seconds(12))
            body(&draw, host, &start)
            for _ in 0..<draw.pick(0, 1, 1, 2, 2) { draw.disturb(host, at: start + draw.length(from: .seconds(3), upTo: draw.heal / 2)) }
        }
    }
}

extension FeatureDraw {
    fileprivate mutating func peer(of host: Int) -> Int { (host + 1 + random.below(nodes - 1)) % nodes }

    /// Gives a host an ordinary bad day.
    fileprivate mutating func disturb(_ host: Int, at time: Duration) {
        let (select, length) = (("select", "node:\(host)"), ("for", Quantity.print(length(from: .seconds(1), upTo: .seconds(30)))))
        switch random.below(8) {
        case 0: fault("restart", at: time, [select])
        case 1: fault("crash", at: time, [select, length])
        case 2: fault("pause", at: time, [select, length])
        case 3: fault("partition", at: time, [("sides", #"[["node:\#(host)"], ["rest"]]"#), length])
        case 4...6: restore("disk-rollback", of: host, at: time)
        default: restoreBackup(of: host, at: time)
        }
    }
}
