import PatinaProtocol
import PatinaSimScenario

/// The links between all simulated hosts, with the partitions and link faults that currently affect them. A link is allocated on first use.
package struct Network {
    private struct Link {
        var state: LinkState
        /// Index into `models`.
        let model: Int32
        /// The index of the connection between the two hosts, stored in both directions; -1 until there is one.
        var connection: Int32 = -1
    }

    private let topology: Topology
    private let placement: [Int]
    private let rules: [LinkRule]
    private var random: Random
    private var models: [LinkModel] = []
    /// Caches the model for each combination of link rule and regions.
    private var modelIndex: [ModelKey: Int] = [:]
    private var ruleOfRegions: [Int: Int] = [:]
    private var links: [Link] = []
    private var index: LinkIndex
    /// Caches `latencyToFarthest`.
    private var farthest: [Duration?]
    private var partitions: [(occurrence: Int, partition: Partition)] = []
    /// Partitions that have healed, with the time.
    private var healed: [(at: Instant, partition: Partition)] = []
    private var disturbances: [(firing: Int, disturbance: LinkDisturbance)] = []
    /// Clogs that have ended, with the time.
    private var freed: [(at: Instant, disturbance: LinkDisturbance)] = []
    /// The effects that network faults have had on traffic.
    package private(set) var marks = FaultEffects()
    /// Nil unless the scenario limits the links of nodes.
    private(set) var nodeLinks: NodeLinks?

    private struct ModelKey: Hashable {
        let rule: Int
        let fromRegion: Int
        let toRegion: Int
    }

    package init(scenario: Scenario, random: Random, nodeLinks: NodeLinks? = nil) {
        self.nodeLinks = nodeLinks
        topology = scenario.topology
        placement = scenario.topology.placement
        rules = scenario.links
        self.random = random
        index = LinkIndex(nodes: scenario.topology.nodes)
        farthest = Array(repeating: nil, count: scenario.topology.nodes)
    }

    /// Switches all links to new random streams.
    package mutating func reseed(_ random: Random) {
        self.random = random
        for index in links.indices { links[index].state.reseed(random.fork("known link", UInt64(index))) }
    }

    // MARK: Partitions

    package mutating func cut(_ partition: Partition, occurrence: Int) { partitions.append((occurrence, partition)) }

    package mutating func heal(occurrence: Int, at now: Instant) {
        for (number, partition) in partitions where number == occurrence { healed.append((now, partition)) }
        partitions.removeAll { $0.occurrence == occurrence }
    }

    /// A fast path for each message: calling the methods below would copy the network.
    var hasCuts: Bool { !partitions.isEmpty }

    /// True if traffic from `from` does not reach `to`.
    package func isCut(from: Int, to: Int) -> Bool {
        for (_, partition) in partitions where partition.cuts(from: from, to: to) { return true }
        return false
    }

    /// True if either direction is cut, so that no reliable transfer can succeed.
    func isCut(between left: Int, and right: Int) -> Bool { isCut(from: left, to: right) || isCut(from: right, to: left) }

    /// True if a handshake between the two hosts is actively refused.
    func isRefused(between left: Int, and right: Int) -> Bool {
        for (_, partition) in partitions where partition.refuses && partition.cuts(from: left, to: right) { return true }
        return false
    }

    /// True if the two hosts have been able to reach each other continuously since `start`.
    package func wasWhole(between left: Int, and right: Int, since start: Instant) -> Bool {
        if isCut(between: left, and: right) { return false }
        for (at, partition) in healed where at > start && (partition.cuts(from: left, to: right) || partition.cuts(from: right, to: left)) {
            return false
        }
        for (at, clog) in freed where at > start && (clog.touches(from: left, to: right) || clog.touches(from: right, to: left)) {
            return false
        }
        return !isClogged(from: left, to: right) && !isClogged(from: right, to: left)
    }

    // MARK: Disturbances

    mutating func disturb(_ disturbance: LinkDisturbance, firing: Int) {
        disturbances.append((firing, disturbance))
        nodeLinks?.apply(disturbances.map(\.disturbance))
    }

    mutating func calm(firing: Int, at now: Instant) {
        for (number, disturbance) in disturbances where number == firing {
            if case .clog = disturbance.change { freed.append((now, disturbance)) }
        }
        disturbances.removeAll { $0.firing == firing }
        nodeLinks?.apply(disturbances.map(\.disturbance))
    }

    private func isClogged(from: Int, to: Int) -> Bool {
        disturbances.contains { entry in
            if case .clog = entry.disturbance.change { entry.disturbance.touches(from: from, to: to) } else { false }
        }
    }

    /// The time at which a datagram sent now passes all clogs, or nil if it never does.
    private func release(from: Int, to: Int, at now: Instant) -> Instant? {
        var release = now
        for (_, disturbance) in disturbances {
            guard case .clog(let until) = disturbance.change, disturbance.touches(from: from, to: to) else { continue }
            guard let until else { return nil }
            release = max(release, until)
        }
        return release
    }

    /// True if a packet of this size exceeds a reduced MTU.
    ///
    /// - Parameter now: the time, for a connection, which adapts once it discovers the MTU. Nil for a datagram, which cannot adapt.
    private func isTooLarge(_ bytes: Int, from: Int, to: Int, at now: Instant? = nil) -> Bool {
        disturbances.contains { entry in
            guard case .narrow(let limit, let known) = entry.disturbance.change, bytes > limit else { return false }
            return now.map { $0 < known } ?? true && entry.disturbance.touches(from: from, to: to)
        }
    }

    /// - Parameter left: a firing to leave out.
    private func disturbed(_ model: LinkModel, from: Int, to: Int, without left: Int? = nil) -> LinkModel {
        var model = model
        for (firing, disturbance) in disturbances where firing != left && disturbance.touches(from: from, to: to) {
            disturbance.apply(to: &model)
        }
        return model
    }

    // MARK: Sending

    /// - Parameter isReceiverUp: the receiver is running, so that an affected datagram counts as an effect of the fault.
    package mutating func sendDatagram(_ bytes: Int, from: Int, to: Int, at now: Instant, isReceiverUp: Bool = false) -> DatagramFate {
        let link = link(from: from, to: to)
        guard !disturbances.isEmpty else { return models[Int(links[link].model)].sendDatagram(bytes, at: now, over: &links[link].state) }
        let model = models[Int(links[link].model)]
        let before = links[link].state
        var fate = DatagramFate.lost
        if let release = release(from: from, to: to, at: now), !isTooLarge(bytes, from: from, to: to) {
            fate = disturbed(model, from: from, to: to).sendDatagram(bytes, at: release, over: &links[link].state)
        }
        guard isReceiverUp else { return fate }
        for (firing, disturbance) in disturbances where disturbance.touches(from: from, to: to) {
            var isTouched = disturbance.explains(fate, of: bytes)
            if isTouched == nil {
                var state = before
                isTouched = disturbed(model, from: from, to: to, without: firing).sendDatagram(bytes, at: now, over: &state) != fate
            }
            if isTouched == true { marks.mark(firing, datagrams: 1) }
        }
        return fate
    }

    /// The arrival time of a reliable transfer, or nil if it must be retried.
    package mutating func transfer(_ bytes: Int, from: Int, to: Int, at now: Instant) -> Instant? {
        let link = link(from: from, to: to)
        guard !disturbances.isEmpty else { return models[Int(links[link].model)].transfer(bytes, at: now, over: &links[link].state) }
        let model = models[Int(links[link].model)]
        let before = links[link].state
        var arrival: Instant?
        // A clog in either direction blocks acknowledgements, so the sender retries as it does in a partition.
        if !isClogged(from: from, to: to), !isClogged(from: to, to: from), !isTooLarge(bytes, from: from, to: to, at: now) {
            arrival = disturbed(model, from: from, to: to).transfer(bytes, at: now, over: &links[link].state)
        }
        for (firing, disturbance) in disturbances where !marks.isMarked(firing) {
            let isTouched: Bool
            switch disturbance.change {
            case .clog: isTouched = disturbance.touches(from: from, to: to) || disturbance.touches(from: to, to: from)
            case .narrow(let limit, let known): isTouched = disturbance.touches(from: from, to: to) && bytes > limit && now < known
            default:
                var state = before
                isTouched =
                    disturbance.touches(from: from, to: to)
                    && disturbed(model, from: from, to: to, without: firing).transfer(bytes, at: now, over: &state) != arrival
            }
            if isTouched { marks.mark(firing) }
        }
        return arrival
    }

    // MARK: The links of nodes

    /// Passes a datagram through the sender's uplink and the receiver's downlink. Returns when it can go on to `sendDatagram`, or nil if a
    /// queue is full.
    package mutating func queueDatagram(_ bytes: Int, from: Int, to: Int, at now: Instant, isReceiverUp: Bool) -> Instant? {
        guard nodeLinks != nil else { return now }
        if isReceiverUp { markNodeBandwidth(from: from, to: to, datagrams: 1) }
        return nodeLinks?.queueDatagram(bytes, from: from, to: to, at: now)
    }

    /// Occupies the same links with a packet of a connection.
    mutating func queuePacket(_ bytes: Int, from: Int, to: Int, at now: Instant) {
        markNodeBandwidth(from: from, to: to, datagrams: 0)
        nodeLinks?.queuePacket(bytes, from: from, to: to, at: now)
    }

    private mutating func markNodeBandwidth(from: Int, to: Int, datagrams: UInt64) {
        for (firing, disturbance) in disturbances {
            if case .nodeBandwidth = disturbance.change, disturbance.touches(from: from, to: to) {
                marks.mark(firing, datagrams: datagrams)
            }
        }
    }

    /// True if any bandwidth limit applies to the path.
    mutating func isLimited(from: Int, to: Int) -> Bool {
        if nodeLinks?.isLimited(from: from, to: to) == true { return true }
        let link = link(from: from, to: to)
        return disturbed(models[Int(links[link].model)], from: from, to: to).bandwidth != nil
    }

    /// When the link between two hosts has transmitted its queued transfers.
    mutating func idleTime(from: Int, to: Int) -> Instant { links[link(from: from, to: to)].state.transfersDone }

    // MARK: What partitions did

    /// Records that a partition stopped a datagram to a running process.
    package mutating func noteCut(from: Int, to: Int) {
        for (firing, partition) in partitions where partition.cuts(from: from, to: to) { marks.mark(firing, datagrams: 1) }
    }

    /// Records that a partition delayed a reliable transfer to a running process.
    mutating func noteWait(between left: Int, and right: Int) {
        for (firing, partition) in partitions where partition.cuts(from: left, to: right) || partition.cuts(from: right, to: left) {
            marks.mark(firing)
        }
    }

    /// The median latency of a link.
    package mutating func typicalLatency(from: Int, to: Int) -> Duration {
        models[Int(links[link(from: from, to: to)].model)].latency.typical
    }

    /// The median latency of a host's slowest link, ignoring faults and crashed hosts.
    mutating func latencyToFarthest(from: Int) -> Duration {
        if let known = farthest[from] { return known }
        // Links differ only across region and rule boundaries, so test one receiver per range. The next host stands in for the sender.
        var borders = [0, from + 1] + placement.indices.dropFirst().filter { placement[$0] != placement[$0 - 1] }
        for case .nodes(let range) in rules.flatMap({ $0.from.parts + $0.to.parts }) {
            borders += [range.lowerBound, range.upperBound + 1]
        }
        var longest = Duration.zero
        for to in borders where to != from && to < topology.nodes {
            let model = model(from: from, to: to)
            longest = max(longest, models[model].latency.typical)
        }
        farthest[from] = longest
        return longest
    }

    mutating func retransmissionTimeout(from: Int, to: Int) -> Duration {
        models[Int(links[link(from: from, to: to)].model)].retransmissionTimeout
    }

    /// The index of the connection between two hosts, or -1 if there has been none.
    package mutating func connection(between left: Int, and right: Int) -> Int { Int(links[link(from: left, to: right)].connection) }

    mutating func setConnection(_ connection: Int, between left: Int, and right: Int) {
        links[link(from: left, to: right)].connection = Int32(connection)
        links[link(from: right, to: left)].connection = Int32(connection)
    }

    private mutating func link(from: Int, to: Int) -> Int {
        let known = index.link(from: from, to: to)
        if known >= 0 { return known }
        let number = UInt64(from) * UInt64(topology.nodes) + UInt64(to)
        links.append(Link(state: LinkState(random: random.fork("link", number)), model: Int32(model(from: from, to: to))))
        index.add(links.count - 1, from: from, to: to)
        return links.count - 1
    }

    // MARK: Rules

    /// A table of round trips has a rule for each pair of regions, so the search is done once per pair unless a rule names nodes.
    private mutating func rule(from: Int, to: Int) -> Int {
        let pair = placement.isEmpty ? 0 : placement[from] * topology.regions.count + placement[to]
        if let known = ruleOfRegions[pair] { return known }
        let rule = rules.firstIndex { matches($0, from: from, to: to) }
        guard let rule else { preconditionFailure("the last rule of a scenario matches every link") }
        if !rules[...rule].contains(where: { $0.from.namesNodes || $0.to.namesNodes }) { ruleOfRegions[pair] = rule }
        return rule
    }

    private mutating func model(from: Int, to: Int) -> Int {
        let rule = rule(from: from, to: to)
        let key = ModelKey(rule: rule, fromRegion: placement.isEmpty ? 0 : placement[from], toRegion: placement.isEmpty ? 0 : placement[to])
        if let known = modelIndex[key] { return known }
        var model = rules[rule].model
        switch rules[rule].latency {
        case .fixed(let latency): model.latency = latency
        case .geographic(let floor, let speed, let jitter):
            let distance = Geography.kilometres(from: topology.regions[key.fromRegion], to: topology.regions[key.toRegion])
            let base = max(floor, .microseconds(distance * 1_000 / speed))
            model.latency = .uniform(base...(base + .nanoseconds(base.nanoseconds * Int64(jitter) / 100)))
        }
        models.append(model)
        modelIndex[key] = models.count - 1
        return models.count - 1
    }

    private func matches(_ rule: LinkRule, from: Int, to: Int) -> Bool {
        if matches(rule.from, from), matches(rule.to, to) { return true }
        return rule.both && matches(rule.from, to) && matches(rule.to, from)
    }

    private func matches(_ selector: Selector, _ node: Int) -> Bool {
        selector.includes(node, in: placement.isEmpty ? nil : topology.regions[placement[node]].name)
    }
}

extension Network {
    package mutating func apply(_ number: Int, of timeline: NetworkTimeline) {
        let change = timeline.changes[number]
        switch change.kind {
        case .cut(let partition): cut(partition, occurrence: change.firing)
        case .heal: heal(occurrence: change.firing, at: change.at)
        case .disturb(let disturbance): disturb(disturbance, firing: change.firing)
        case .calm: calm(firing: change.firing, at: change.at)
        }
    }
}
