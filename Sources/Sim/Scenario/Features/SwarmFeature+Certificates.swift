import PatinaProtocol

extension SwarmFeature {
    /// Node 0 stays a signer, because no host can rejoin without one. The last node becomes a second signer, and may then be lost.
    static let certificates = SwarmFeature(
        name: "certificates", faultKinds: FaultKind.trust.map(\.name),
        recordKinds: ["ca", "admission", "revocation", "rotation-proof", "join-token", "join-token-revocation", "join-token-use"],
        metrics: ["host.renewals", "host.rotations", "host.joins", "host.refused_joins", "host.kept_revocations", "host.rejoined"],
        exclusions: excluding("its checks or retentions assume that running hosts reach each other and agree on the time", timeBound)
            + excluding("it could take the last signer away", ["removals", "rollbacks"])
            + excluding("its hosts' certificates are not modelled", ["upgrades", "reused-addresses", "clones"])
            + excluding(
                "it is expensive, and independent of certificates", ["long-handovers", "large-writes", "conflicts", "subscriptions"]),
        rarity: 8
    ) { draw in
        draw.set("node.ca.lifetime", among: "10s", "16s")
        draw.set("node.swim.forget_down_after", among: "6s", "6s", "48h")
        // A host that has forgotten a dead member believes the returning host, which still lists it.
        draw.lift(.always(.noResurrection))
        draw.settle(within: Scenario.rejoinTime)
        draw.fault("add-signer", at: .seconds(3), [("select", draw.lastNode), FeatureDraw.onFirst])
        draw.fault("create-join-token", at: .seconds(5), [("by", draw.lastNode), ("uses", draw.pick("many", "many", "one"))])
        let rotates = draw.pick(true, true, false)
        draw.loseSigner(rotates: rotates)
        draw.useTokens(rotates: rotates)
        draw.outlastCertificates(rotates: rotates)
        draw.sometimes("clock-skew", ("by", draw.pick("3s", "20s")), ("for", "2s..15s"))
        for _ in 0..<draw.pick(0, 1, 2) { draw.loseFiles(at: draw.moment(), rotates: rotates) }
    }

    private static let timeBound = [
        "services", "tombstones", "keys", "dropped-tables", "identities", "shared-schema", "long-absences", "audits", "table-pauses",
        "latest-write-wins",
    ]

    private static func excluding(_ reason: String, _ features: [String]) -> [(feature: String, reason: String)] {
        features.map { ($0, reason) }
    }
}

extension FeatureDraw {
    fileprivate static let onFirst = ("by", "node:0")

    private mutating func time(_ seconds: ClosedRange<Int>) -> Duration {
        .milliseconds(random.duration(in: .seconds(seconds.lowerBound) ... .seconds(seconds.upperBound)).milliseconds)
    }

    private mutating func join(_ node: String, at time: Duration, name: String? = nil) {
        fault("join", at: time, [("select", node), ("name", name ?? pick("new", "reused")), ("for", "6s")])
    }

    fileprivate mutating func loseSigner(rotates: Bool) {
        let (signer, start) = (("select", lastNode), time(7...12))
        switch random.below(6) {
        case 0, 1:
            if pick(true, true, false) { fault("crash", at: start, [signer, ("for", "2s")]) }
            fault("remove", at: start + .seconds(1), [signer, Self.onFirst])
            join("node:1", at: start + time(2...4))
        case 2, 3: join(lastNode, at: start, name: "reused")
        case 4: fault("remove-signer", at: start, [signer, Self.onFirst])
        default: break
        }
        if pick(true, false) { loseFiles(at: start + time(2...5), rotates: rotates) }
        if rotates { fault("rotate-ca", at: start + time(2...10), [Self.onFirst]) }
    }

    fileprivate mutating func useTokens(rotates: Bool) {
        let start = time(16...34)
        if pick(true, false) { fault("create-join-token", at: start - .seconds(2), [("by", "1 random")]) }
        if pick(true, false) {
            fault("revoke-join-token", at: start, [("by", "1 random")])
            loseFiles(at: start + .seconds(1), rotates: rotates)
        }
        join("node:\(1 + random.below(nodes - 2))", at: start + time(1...4))
    }

    fileprivate mutating func outlastCertificates(rotates: Bool) {
        let (start, length) = (time(18...28), ("for", "17s..28s"))
        switch random.below(4) {
        case 0: for node in 0..<nodes { fault("crash", at: start + time(0...3), [("select", "node:\(node)"), length]) }
        case 1: fault(pick("partition-one", "partition-halves"), at: start, [length])
        default: fault(pick("crash", "crash", "pause"), at: start, [length])
        }
        if rotates, pick(true, false) { fault("rotate-ca", at: start + time(0...14), [Self.onFirst]) }
    }

    fileprivate mutating func loseFiles(at time: Duration, rotates: Bool) {
        let kind = pick("restore-backup", "restore-backup", "disk-rollback", "disk-rollback", "wipe")
        // A snapshot from before a rotation has neither the new root key nor a signer key that still counts.
        let first = kind == "disk-rollback" && rotates ? 1 : 0
        let keys = [("select", "node:\(first + random.below(nodes - first))"), ("for", "200ms..2s")]
        fault(kind, at: time, keys + (kind == "wipe" ? [] : [("age", pick("5s", "15s"))]))
    }
}
