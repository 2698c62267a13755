import PatinaProtocol

extension SwarmFeature {
    static let containers = SwarmFeature(
        name: "containers", faultKinds: FaultKind.containers.map(\.name), metrics: ["host.live_instances", "host.dead_instances"], rarity: 6
    ) { draw in
        let (names, everywhere) = (("names", #"["app", "job", "queue"]"#), ("select", "*"))
        draw.fault("container", at: .seconds(3), [everywhere, names, ("check", draw.pick("none", "tcp"))])
        draw.repeatedly("container", every: .seconds(2), names, ("as", "random"), ("to", draw.hasCalmPeriod ? "heal" : "heal + 25s"))
        draw.sometimes("engine-failure", ("as", "restart"))
        draw.sometimes("engine-failure", ("as", "lost-events"), everywhere, ("for", "heal"))
        draw.sometimes("engine-failure", ("for", draw.pick("3s", "heal")))
        // By then, the checks require the first containers to be served.
        draw.fault("engine-failure", at: .seconds(27))
    }
}
