import PatinaProtocol

/// The fault kinds that degrade network links.
extension FaultKind {
    package static let nodeBandwidth = "node-bandwidth"

    /// Link faults. They add to the impairments in the `[[link]]` rules.
    package static let links: [FaultKind] = [
        link("loss", "datagrams are lost", keys: [FaultKey("share", .share, nil, "the percentage of datagrams affected")]) {
            .loss($0.share("share"))
        },
        link(
            "burst-loss", "datagrams are lost in bursts (the two-state Gilbert-Elliott model)",
            keys: [
                FaultKey("good_to_bad", .share, .share(2_000), "the probability, per datagram, that a burst begins"),
                FaultKey("bad_to_good", .share, .share(200_000), "the probability, per datagram, that a burst ends"),
                FaultKey("bad_loss", .share, .share(500_000), "the percentage of datagrams lost during a burst"),
            ]
        ) { planning in
            .bursts(
                LinkModel.Bursts(
                    goodToBad: planning.share("good_to_bad"), badToGood: planning.share("bad_to_good"), loss: planning.share("bad_loss")))
        },
        link("duplicate", "datagrams arrive twice", keys: [FaultKey("share", .share, nil, "the percentage of datagrams affected")]) {
            .duplicate($0.share("share"))
        },
        link(
            "reorder", "datagrams are delayed, so that later ones overtake them",
            keys: [
                FaultKey("share", .share, nil, "the percentage of datagrams affected"),
                FaultKey("delay", .duration, .duration(.milliseconds(50)), "the maximum delay"),
            ]
        ) { .reorder($0.share("share"), delay: $0.duration("delay")) },
        link(
            "corrupt", "bits of datagrams are flipped in transit, and QUIC's authentication rejects them",
            keys: [FaultKey("share", .share, nil, "the percentage of datagrams affected")]
        ) { .corrupt($0.share("share")) },
        link(
            "bandwidth", "bandwidth is limited",
            keys: [
                FaultKey("rate", .bandwidth, nil, "such as `\"1Mbit/s\"`"),
                FaultKey(
                    "queue", .bytes(2_048...1_073_741_824), .bytes(65_536),
                    "the number of bytes that can queue before datagrams are dropped"),
            ]
        ) { .bandwidth($0.bandwidth("rate"), queueBytes: $0.bytes("queue")) },
        link(
            nodeBandwidth, "the uplink and downlink that all connections of a node share are limited",
            keys: [FaultKey("rate", .bandwidth, nil, "such as `\"1Mbit/s\"`")]
        ) { .nodeBandwidth($0.bandwidth("rate")) },
        link("latency", "latency increases", keys: [FaultKey("added", .durations, nil, "chosen at random for each datagram and transfer")])
        {
            .latency($0.durations("added"))
        },
        link("clog", "all traffic is held, and delivered when the fault ends", keys: []) { .clog(until: $0.end) },
        link(
            "mtu", "packets above a size are silently dropped, as when the path MTU shrinks",
            keys: [
                FaultKey(
                    "size", .bytes(1_200...65_507), .bytes(1_300), "the maximum packet size, excluding UDP and IP headers"),
                FaultKey(
                    "notice", .duration, .duration(.seconds(3)),
                    "the time until simulated connections send smaller packets; real agents discover the MTU themselves"),
            ]
        ) { .narrow(bytes: $0.bytes("size"), known: $0.start + $0.duration("notice")) },
        FaultKind(
            "swizzle-clog", "the nodes' links are clogged one node at a time, and released in a different order",
            keys: [.select], engines: [.sim, .live]
        ) { planning in
            let nodes = planning.nodes()
            var order = nodes
            planning.random.shuffle(&order)
            // Links clog during the first half of the fault and are released during the second.
            let half = Duration.nanoseconds((planning.last - planning.start).nanoseconds / 2)
            var starts: [Instant] = []
            var ends: [Instant] = []
            for _ in nodes {
                starts.append(planning.start + planning.random.duration(in: .zero...half))
                ends.append(planning.last - planning.random.duration(in: .zero...half))
            }
            return order.indices.map { index in
                let end = planning.end == nil ? nil : max(starts[index], ends[index])
                return TimedAction(
                    start: starts[index], end: end,
                    action: LinkAction(
                        disturbance: LinkDisturbance(
                            nodes: planning.mask([order[index]]), direction: .both, change: .clog(until: end))))
            }
        },
    ]

    private static func link(
        _ name: String, _ summary: String, keys: [FaultKey], change: @escaping @Sendable (FaultPlanning) -> LinkDisturbance.Change
    ) -> FaultKind {
        let own = [
            FaultKey("select", .selector, .selector(.all), "the nodes whose links are affected"),
            FaultKey(
                "direction", .word(LinkDisturbance.Direction.allCases.map(\.rawValue)), .word("both"),
                "`out`: traffic from the nodes; `in`: traffic to them"),
        ]
        return FaultKind(name, summary, keys: own + keys, engines: [.sim, .live]) { planning in
            let direction = LinkDisturbance.Direction(rawValue: planning.word("direction")) ?? .both
            let nodes = planning.mask(planning.nodes())
            return planning.whole(
                LinkAction(disturbance: LinkDisturbance(nodes: nodes, direction: direction, change: change(planning))))
        }
    }
}

extension Scenario {
    /// True if a setting or a fault limits the uplink or downlink of any node.
    package var limitsNodeLinks: Bool {
        func isLimited(_ settings: NodeSettings) -> Bool { settings.machine.uplink != nil || settings.machine.downlink != nil }
        return isLimited(node) || faults.contains { $0.kind == FaultKind.nodeBandwidth }
            || nodeOverrides.contains { override in
                var settings = node
                override.apply(to: &settings)
                return isLimited(settings)
            }
    }
}

extension FaultPlanning {
    /// An array with one element per node, true for the given nodes.
    package func mask(_ nodes: [Int]) -> [Bool] {
        var mask = [Bool](repeating: false, count: nodeCount)
        for node in nodes { mask[node] = true }
        return mask
    }
}
