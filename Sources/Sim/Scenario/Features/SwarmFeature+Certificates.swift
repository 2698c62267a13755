import PatinaProtocol

extension SwarmFeature {
    /// The last node becomes a second signer, and may then be lost. The signer that rotates the CA always stays one, because no host can
    /// rejoin without a signer.
    static let certificates = SwarmFeature(
        name: "certificates", faultKinds: FaultKind.trust.map(\.name),
        recordKinds: ["ca", "admission", "revocation", "rotation-proof", "join-token", "join-token-revocation", "join-token-use"],
        metrics: ["host.renewals", "host.rotations", "host.joins", "host.refused_joins", "host.kept_revocations", "host.rejoined"],
        exclusions: excluding("its checks or retentions assume that running hosts reach each other and agree on the time", timeBound)
            + excluding(
                "this feature draws such faults itself, and spares a signer",
                ["removals", "retirements", "ephemeral-hosts", "rollbacks", "isolation"])
            + excluding("its hosts' certificates are not modelled", ["upgrades", "reused-addresses", "clones"])
            + excluding(
                "it is expensive, and independent of certificates", ["long-handovers", "large-writes", "conflicts", "subscriptions"]),
        rarity: 8, needsShortFaults: true
    ) { draw in
        draw.set("node.ca.lifetime", among: "10s", "16s")
        draw.set("node.swim.forget_down_after", among: "6s", "6s", "48h")
        // A disk is replaced only if other hosts have durably recorded its versions.
        draw.set("node.disk.maintenance_interval", "2s")
        draw.settle(within: Scenario.rejoinTime)
        draw.fault("add-signer", at: .seconds(3), [("select", draw.lastNode), FeatureDraw.onFirst])
        draw.fault("create-join-token", at: .seconds(5), [("by", draw.lastNode)])
        let rotator = draw.loseSigner()
        draw.useTokens(rotator: rotator)
        draw.outlastCertificates(rotator: rotator)
        // Certificates are backdated by an hour, so only the largest skew makes one not valid yet.
        draw.sometimes("clock-skew", ("by", draw.pick("3s", "20s", "3h")), ("for", "2s..15s"))
        for _ in 0..<draw.pick(0, 1, 2) { draw.loseFiles(at: draw.moment(), rotator: rotator) }
    }

    private static let timeBound = [
        "services", "containers", "tombstones", "keys", "dropped-tables", "identities", "shared-schema", "long-absences", "audits",
        "table-pauses",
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

    /// Returns the node that rotates the CA, if any does.
    fileprivate mutating func loseSigner() -> Int? {
        let (signer, start) = (("select", lastNode), time(7...12))
        var (rotator, delay): (Int?, Duration) = (pick(0, 0, nil), time(2...10))
        switch random.below(6) {
        case 0, 1:
            if pick(true, true, false) { fault("crash", at: start, [signer, ("for", "2s")]) }
            fault("remove", at: start + .seconds(1), [signer, Self.onFirst])
            join("node:1", at: start + time(2...4))
            // A member that is down misses the removal.
            if nodes > 3, pick(true, false) { fault("crash", at: start, [("select", "node:2"), ("for", "4s..8s")]) }
        case 2, 3:
            join(lastNode, at: start, name: "reused")
            (rotator, delay) = (0, time(8...12))
        case 4: fault("remove-signer", at: start, [signer, Self.onFirst])
        default: rotator = nodes - 1
        }
        if pick(true, false) { loseFiles(at: start + time(2...5), rotator: rotator) }
        if let rotator { fault("rotate-ca", at: start + delay, [("by", "node:\(rotator)")]) }
        return rotator
    }

    fileprivate mutating func useTokens(rotator: Int?) {
        let start = time(18...28)
        if pick(true, false) {
            fault("create-join-token", at: start - .seconds(2), pick([("by", "1 random")], [Self.onFirst, ("uses", "one")]))
        }
        if pick(true, false) {
            fault("revoke-join-token", at: start, [("by", "1 random")])
            loseFiles(at: start + .seconds(1), rotator: rotator)
        }
        join("node:\(1 + random.below(nodes - 2))", at: start + time(1...4))
    }

    fileprivate mutating func outlastCertificates(rotator: Int?) {
        let (start, length) = (time(pick(12...30, 32...38, 32...38)), ("for", "17s..28s"))
        switch random.below(4) {
        case 0: for node in 0..<nodes { fault("crash", at: start + time(0...3), [("select", "node:\(node)"), length]) }
        case 1: fault(pick("partition-one", "partition-halves"), at: start, [length])
        default: fault(pick("crash", "crash", "pause"), at: start, [length])
        }
        if let rotator { fault("rotate-ca", at: start + time(0...14), [("by", "node:\(rotator)")]) }
    }

    fileprivate mutating func loseFiles(at time: Duration, rotator: Int?) {
        let kind = pick("restore-backup", "restore-backup", "disk-rollback", "disk-rollback", "wipe")
        // A snapshot from before a rotation has neither the new root key nor a signer key that still counts.
        let candidates = (0..<nodes).filter { kind != "disk-rollback" || $0 != rotator }
        let keys = [("select", "node:\(candidates[random.below(candidates.count)])"), ("for", "200ms..2s")]
        fault(kind, at: time, keys + (kind == "wipe" ? [] : [("age", pick("5s", "15s"))]))
    }
}
