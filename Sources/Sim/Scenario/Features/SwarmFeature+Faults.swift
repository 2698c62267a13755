import PatinaProtocol

/// The features that disturb the network and the machines.
extension SwarmFeature {
    static let network: [SwarmFeature] = [
        SwarmFeature(name: "regions", bits: ["routes", "detours", "packedLists", "healthReports"], metrics: ["propagation.count"]) { draw in
            draw.set("topology.regions", #"[{ name = "ams", lat = 52.3, lon = 4.8 }, { name = "iad", lat = 38.9, lon = -77.5 }]"#)
            draw.set("link.0.latency", #"{ model = "geo", floor = "1ms", km_per_ms = 100, jitter = "15%" }"#)
            draw.set("node.broadcast.knows_region", among: "true", "false")
        },
        SwarmFeature(
            name: "partitions",
            faultKinds: ["partition", "partition-halves", "partition-one", "partition-bridge", "partition-ring", "partition-one-way"],
            bits: ["sketches"], metrics: ["sync.chunks"]
        ) { draw in
            draw.sometimes("partition", ("sides", #"[["1 random"], ["1 random"]]"#))
            for kind in ["partition-halves", "partition-one", "partition-bridge", "partition-one-way"] { draw.sometimes(kind) }
            if draw.nodes > 3 { draw.sometimes("partition-ring") }
        },
        SwarmFeature(name: "lossy-links", faultKinds: ["loss", "burst-loss", "duplicate", "reorder", "corrupt", "latency"]) { draw in
            draw.set("link.0.loss", among: "0%", "1%", "5%")
            for kind in ["loss", "duplicate", "reorder", "corrupt"] { draw.sometimes(kind, ("share", draw.pick("5%", "20%", "50%"))) }
            draw.sometimes("burst-loss", ("good_to_bad", "5%"))
            draw.sometimes("latency", ("added", draw.pick("50ms", "300ms")))
        },
        SwarmFeature(name: "thin-links", faultKinds: ["bandwidth", "node-bandwidth", "mtu"]) { draw in
            for kind in ["bandwidth", "node-bandwidth"] { draw.sometimes(kind, ("rate", draw.pick("256kbit/s", "2Mbit/s"))) }
            draw.sometimes("mtu")
        },
        SwarmFeature(name: "broken-connections", faultKinds: ["clog", "swizzle-clog", "connection-reset", "certificate-expiry"]) { draw in
            for kind in ["clog", "connection-reset", "certificate-expiry"] { draw.sometimes(kind) }
            draw.sometimes("swizzle-clog", ("select", "2 random"))
        },
        SwarmFeature(name: "chaos", otherProbes: [Probe(name: "chaos: a point fires") { $0.chaos.contains { $0.count > 0 } }]) { draw in
            draw.set("chaos.fire", among: "2%", "5%")
        },
    ]

    static let machines: [SwarmFeature] = [
        SwarmFeature(name: "crashes", faultKinds: ["crash", "flap", "restart"], metrics: ["host.ready"]) { draw in
            draw.sometimes("crash", ("select", draw.pick("1 random", "2 random", "*")))
            draw.sometimes("flap", ("up", "300ms..2s"), ("down", "100ms..1s"))
            draw.sometimes("restart")
        },
        SwarmFeature(name: "long-handovers", metrics: ["host.long_handovers"]) { draw in
            let (node, start) = ("node:\(draw.random.below(draw.nodes))", draw.moment() + .milliseconds(100))
            func time(_ milliseconds: Int) -> String { Quantity.print(start + .milliseconds(milliseconds)) }
            // About 640 writes, too quickly for a digest to confirm them. Few keys keep the tables small, and the seed cheap.
            let (keys, writer) = (("keys", #"{ dist = "uniform", n = 20 }"#), ("at", node))
            draw.workload("upsert", ("rate", "3200/s"), ("row", "16B"), keys, writer, ("from", time(0)), ("to", time(200)))
            // The peers get some early writes late, because they are large or their table is paused.
            let (table, rows) = (("table", "services"), ("keys", #"{ dist = "sequential" }"#))
            draw.workload("upsert", table, ("every", "5ms"), ("row", "20KiB"), rows, writer, ("from", time(5)), ("to", time(15)))
            if draw.has("table-pauses") {
                draw.fault("table-pause", at: start - .milliseconds(100), [("select", node), ("tables", #"["services"]"#)])
            }
            draw.fault("restart", at: start + .milliseconds(210), [("select", node)])
        },
        SwarmFeature(name: "stalls", faultKinds: ["pause", "slow-cpu"]) { draw in
            for kind in ["pause", "slow-cpu"] { draw.sometimes(kind) }
        },
        SwarmFeature(name: "clocks", faultKinds: ["clock-skew", "clock-step", "clock-drift"]) { draw in
            draw.set("node.clock.skew", among: "0s", "100ms")
            for kind in ["clock-skew", "clock-step"] { draw.sometimes(kind, ("by", draw.pick("50ms", "500ms"))) }
            draw.sometimes("clock-drift", ("rate", "200ppm"))
        },
        SwarmFeature(name: "upgrades", faultKinds: ["rolling-upgrade"]) { draw in
            guard draw.pick(true, false) else { return draw.fault("rolling-upgrade", [("select", "2 random")]) }
            let (node, time) = ("node:\(draw.random.below(draw.nodes))", draw.moment())
            draw.fault("rolling-upgrade", at: time, [("select", node), ("wire", "earlier")])
            draw.fault("rolling-upgrade", at: time + .seconds(4), [("select", node), ("wire", "1.0")])
        },
        SwarmFeature(name: "power-losses", faultKinds: ["power-loss", "torn-write", "bit-flip"]) { draw in
            draw.sometimes("power-loss", ("reservation", draw.pick("kept", "lost")))
            draw.sometimes("torn-write")
            draw.sometimes("bit-flip", ("file", "reservation"))
        },
        SwarmFeature(name: "disk-errors", faultKinds: ["disk-error", "disk-full", "slow-disk"]) { draw in
            draw.sometimes("disk-error", ("operation", draw.pick("read", "write", "sync")), ("share", draw.pick("5%", "100%")))
            for kind in ["disk-full", "slow-disk"] { draw.sometimes(kind) }
        },
    ]
}
