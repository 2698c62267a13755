import PatinaProtocol
import PatinaTOML

extension Scenario {
    /// SHA-256 of the canonical form, in hexadecimal.
    public var hash: String { hexadecimalString(SHA256.digest(of: Array(canonical.utf8))) }

    /// The canonical form, preceded by a comment with its hash. It is itself a scenario with that hash.
    public var shown: String { "# SHA-256 of the canonical form: \(hash)\n\(canonical)" }

    /// The scenario as TOML, with all defaults written out in a fixed order. Two files with the same canonical form are the same
    /// experiment, and parsing the canonical form reproduces it.
    public var canonical: String {
        var text = Canonical()
        text.line("format", 1)
        text.line("name", quoted: name)
        text.line("about", quoted: about)
        text.header("[run]")
        text.line("duration", duration)
        text.line("warmup", warmup)
        text.line("drain", drain)
        switch seeds {
        case .range(let from, let count): text.line("seeds", raw: "{ from = \(from), count = \(count) }")
        case .list(let seeds): text.line("seeds", raw: "[\(seeds.map { "\($0)" }.joined(separator: ", "))]")
        }
        text.header("[topology]")
        text.line("nodes", topology.nodes)
        if !topology.regions.isEmpty {
            text.line("regions", raw: "[\(topology.regions.map(Canonical.region).joined(separator: ", "))]")
        }
        if !topology.regions.isEmpty { text.line("place", quoted: topology.place.rawValue) }
        let via =
            switch topology.join.via {
            case _ where topology.join.isFormed: "formed"
            case .first: "first"
            case .random(let count): "\(count) random"
            }
        text.line("join", raw: "{ via = \(TOMLText.quote(via)), over = \(TOMLText.quote(Quantity.print(topology.join.over))) }")
        if let real = topology.realStores { text.line("real_stores", real) }
        for rule in links { text.append(rule) }
        text.header("[node]")
        for key in NodeKey.all where key.isPrinted(of: node) { text.line(key.name, raw: key.text(node)) }
        for override in nodeOverrides {
            text.header("[[node.where]]")
            text.line("select", quoted: override.select.text)
            for setting in override.settings { text.line(setting.key, raw: setting.value) }
        }
        text.header("[schema]")
        if let origin {
            text.line("shared", raw: "true")
            text.line("dialect", quoted: origin.dialect.rawValue)
        }
        text.line("sql", raw: "[\((origin?.files ?? schema).map { TOMLText.quote($0.text) }.joined(separator: ", "))]")
        if !initialRows.isEmpty { text.line("rows", raw: "[\(initialRows.map(\.text).joined(separator: ", "))]") }
        for migration in origin?.migrations ?? [] {
            text.header("[[schema.migrations]]")
            text.line("name", quoted: migration.path)
            text.line("sql", quoted: migration.text)
        }
        for workload in workloads { text.append(workload) }
        for fault in faults { text.append(fault) }
        for check in checks { text.append(check, faults: faults.map(\.id)) }
        for rule in rules { text.append(rule) }
        text.append(chaos)
        if swarm != SwarmSettings() {
            text.header("[swarm]")
            text.line("vary", raw: "[\(swarm.vary.map { TOMLText.quote($0.text) }.joined(separator: ", "))]")
            if !swarm.features.isEmpty { text.line("features", raw: "[\(swarm.features.map(TOMLText.quote).joined(separator: ", "))]") }
            func shares(_ first: (String, UInt32), _ second: (String, UInt32)) -> String {
                let texts = [first, second].map { "\($0.0) = \(TOMLText.quote(Quantity.print(share: $0.1)))" }
                return "{ \(texts.joined(separator: ", ")) }"
            }
            if let faults = swarm.faults { text.line("faults", raw: shares(("kinds", faults.kinds), ("strike", faults.strike))) }
            if let chaos = swarm.chaos { text.line("chaos", raw: shares(("sites", chaos.sites), ("fire", chaos.fire))) }
        }
        return text.text
    }
}

/// Writes the canonical form of a scenario, line by line.
private struct Canonical {
    var text = ""

    mutating func header(_ header: String) { text += "\n\(header)\n" }
    mutating func line(_ key: String, raw value: String) { text += "\(key) = \(value)\n" }
    mutating func line(_ key: String, quoted value: String) { line(key, raw: TOMLText.quote(value)) }
    mutating func line(_ key: String, _ value: Int) { line(key, raw: "\(value)") }
    mutating func line(_ key: String, _ value: Duration) { line(key, quoted: Quantity.print(value)) }

    mutating func append(_ rule: LinkRule) {
        header("[[link]]")
        line("from", quoted: rule.from.text)
        line("to", quoted: rule.to.text)
        line("direction", quoted: rule.both ? "both" : "one")
        line("latency", raw: Canonical.latency(rule.latency))
        if let bursts = rule.model.bursts {
            let shares = [bursts.goodToBad, bursts.badToGood, bursts.loss].map { TOMLText.quote(Quantity.print(share: $0)) }
            line("loss", raw: "{ model = \"gilbert\", good_to_bad = \(shares[0]), bad_to_good = \(shares[1]), bad_loss = \(shares[2]) }")
        } else {
            line("loss", quoted: Quantity.print(share: rule.model.loss))
        }
        line("duplicate", quoted: Quantity.print(share: rule.model.duplicate))
        line("reorder", quoted: Quantity.print(share: rule.model.reorder))
        line("reorder_delay", rule.model.reorderDelay)
        if let bandwidth = rule.model.bandwidth { line("bandwidth", quoted: Quantity.print(bandwidth: bandwidth)) }
        line("queue", quoted: Quantity.print(bytes: rule.model.queueBytes))
    }

    mutating func append(_ workload: Workload) {
        header("[[workload]]")
        if let name = workload.name { line("name", quoted: name) }
        if let own = workload.own { return body(of: workload, own) }
        if let requests = workload.requests { return body(of: workload, requests) }
        line("kind", quoted: workload.kind.rawValue)
        line("table", quoted: workload.table)
        line("every", workload.interval)
        if let pool = workload.pool { line("keys", raw: "{ dist = \"\(pool.rawValue)\" }") } else { append(workload.keys) }
        line("at", quoted: workload.at.text)
        line("from", quoted: workload.from.text)
        line("to", quoted: workload.to.text)
        line("rows", workload.rows)
        line("row", quoted: Quantity.print(bytes: workload.rowBytes))
        line("columns", quoted: workload.columns.rawValue)
        if let schema = workload.schema { line("schema", quoted: schema) }
        if let query = workload.query { line("query", quoted: query) }
        if workload.confirmations > 0 { line("confirm", workload.confirmations) }
        if workload.isPreloaded { line("preloaded", raw: "true") }
        if workload.isInTurn { line("in_turn", raw: "true") }
    }

    private mutating func append(_ keys: Workload.Keys) {
        switch keys {
        case .uniform(let count): line("keys", raw: "{ dist = \"uniform\", n = \(count) }")
        case .zipf(let count, let exponent): line("keys", raw: "{ dist = \"zipf\", n = \(count), s = \(Double(exponent) / 1_000) }")
        case .sequential: line("keys", raw: "{ dist = \"sequential\" }")
        }
    }

    private mutating func body(of workload: Workload, _ own: SQLWorkload) {
        line("kind", quoted: SQLWorkload.kind)
        if own.isOnce {
            line("once", quoted: workload.from.text)
        } else {
            line("every", workload.interval)
            line("from", quoted: workload.from.text)
            line("to", quoted: workload.to.text)
        }
        append(workload.keys)
        line("at", quoted: workload.at.text)
        if let read = own.read { line("read", quoted: read.text) }
        if own.read != nil || own.begin != nil { line("think", quoted: Quantity.print(own.think)) }
        line("sql", raw: FaultValue.statements(own.texts).text)
        if workload.confirmations > 0 { line("confirm", workload.confirmations) }
    }

    private mutating func body(of workload: Workload, _ requests: AgentWorkload) {
        line("kind", quoted: requests.kind)
        line("every", workload.interval)
        line("from", quoted: workload.from.text)
        line("to", quoted: workload.to.text)
        line("at", quoted: workload.at.text)
        switch requests {
        case .keys(let prefix, let deletes):
            append(workload.keys)
            line("row", quoted: Quantity.print(bytes: workload.rowBytes))
            line("prefix", quoted: prefix)
            line("deletes", quoted: Quantity.print(share: deletes))
        case .services(let names, let check):
            line("services", raw: FaultValue.statements(names).text)
            line("check", quoted: check.rawValue)
        }
    }

    mutating func append(_ rule: SQLCheck) {
        header("[[check]]")
        line(rule.timing.key, quoted: "empty")
        line("name", quoted: rule.title)
        if let after = rule.timing.after { line("after", quoted: after.text) }
        if case .eventually(_, let within) = rule.timing { line("within", within) }
        line("at", quoted: rule.at.text)
        if let each = rule.each { line("each", quoted: each) }
        line("query", quoted: rule.query)
    }

    mutating func append(_ fault: Fault) {
        header("[[fault]]")
        line("id", quoted: fault.id)
        line("kind", quoted: fault.kind)
        for entry in fault.values.entries { line(entry.key, raw: entry.value.text) }
        switch fault.timing {
        case .once(let anchor): line("at", quoted: anchor.text)
        case .every(let pause, let from, let to):
            switch pause {
            case .uniform(let range): line("every", quoted: Quantity.print(range))
            case .exponential(let mean): line("every", quoted: "exp(\(Quantity.print(mean)))")
            }
            line("from", quoted: from.text)
            line("to", quoted: to.text)
        }
        guard FaultKind.named(fault.kind)?.lasts != false else { return }
        switch fault.length {
        case .uniform(let range): line("for", quoted: Quantity.print(range))
        case .untilHeal: line("for", quoted: "heal")
        case .forever: line("for", quoted: "forever")
        }
    }

    mutating func append(_ check: Check, faults: [String]) {
        header("[[check]]")
        if case .only(let check, let condition) = check {
            body(of: check)
            // Shrinking may have removed a fault that a term refers to.
            let kept = condition.keeping(faults: faults)
            if !kept.terms.isEmpty { line("where", quoted: kept.text) }
        } else {
            body(of: check)
        }
    }

    mutating func append(_ chaos: ChaosSettings) {
        guard !chaos.points.isEmpty else { return }
        header("[chaos]")
        line("points", raw: "[\(chaos.points.map { TOMLText.quote($0.name) }.joined(separator: ", "))]")
        line("fire", quoted: Quantity.print(share: chaos.fire))
        let often = chaos.often.filter(chaos.points.contains)
        if !often.isEmpty { line("often", raw: "[\(often.map { TOMLText.quote($0.name) }.joined(separator: ", "))]") }
    }

    private mutating func body(of check: Check) {
        switch check {
        case .always(let invariant): line("always", quoted: invariant.rawValue)
        case .eventually(let goal, let after, let within):
            line("eventually", quoted: goal.rawValue)
            line("after", quoted: after.text)
            line("within", within)
        case .never(let occasion, let grace):
            line("never", quoted: occasion.rawValue)
            if occasion == .declaredDown { line("grace", grace) }
        case .sometimes(let occasion): line("sometimes", quoted: occasion.rawValue)
        case .metric(let name, let atMost, let atLeast):
            line("metric", quoted: name)
            if let atMost { line("at_most", raw: "\(Double(atMost) / 1_000)") }
            if let atLeast { line("at_least", raw: "\(Double(atLeast) / 1_000)") }
        case .only: preconditionFailure("a check has one condition")
        }
    }

    static func latency(_ rule: LinkRule.LatencyRule) -> String {
        func text(_ duration: Duration) -> String { TOMLText.quote(Quantity.print(duration)) }
        switch rule {
        case .fixed(.constant(let duration)): return text(duration)
        case .fixed(.uniform(let range)): return TOMLText.quote(Quantity.print(range))
        case .fixed(.exponential(let minimum, let mean)): return "{ model = \"exp\", min = \(text(minimum)), mean = \(text(mean)) }"
        case .fixed(.empirical(let points)):
            let texts = points.map { TOMLText.quote("\(Quantity.print(share: $0.share)) \(Quantity.print($0.latency))") }
            return "{ model = \"empirical\", points = [\(texts.joined(separator: ", "))] }"
        case .geographic(let floor, let speed, let jitter):
            return "{ model = \"geo\", floor = \(text(floor)), km_per_ms = \(speed), jitter = \"\(jitter)%\" }"
        }
    }

    static func region(_ region: Topology.Region) -> String {
        "{ name = \(TOMLText.quote(region.name)), lat = \(Double(region.latitude) / 1_000), "
            + "lon = \(Double(region.longitude) / 1_000), weight = \(region.weight) }"
    }
}
