import PatinaCore
import Synchronization

/// The round-trip times that this node has measured to the other members. They change constantly, so they are kept apart from the
/// catalog's indexes and wake no blocking query.
package final class RoundTrips: Sendable {
    struct Region {
        /// Nil for the hosts without a region.
        var name: String?
        /// It has live members, but none has been probed yet, as after a restart.
        var isUnmeasured: Bool
    }

    private struct State {
        var times: [ActorID: Duration] = [:]
        /// The regions by distance, as of these times and this index of the hosts.
        var regions: (index: UInt64, sorted: [Region])?
    }

    private let state = Mutex(State())

    var times: [ActorID: Duration] { state.withLock { $0.times } }

    package func replace(with times: [ActorID: Duration]) { state.withLock { $0 = State(times: times) } }

    /// The regions of the hosts, nearest first, by the median time to their live members.
    ///
    /// - Parameter index: changes whenever the hosts do.
    func regions(asOf index: UInt64, of nodes: () -> [ServiceNode]) -> [Region] {
        let (times, known) = state.withLock { ($0.times, $0.regions) }
        if let known, known.index == index { return known.sorted }
        var samples: [String?: [Duration]] = [:]
        var live: Set<String?> = []
        for node in nodes() {
            let member = node.member.flatMap { $0.isPresent || $0.standing.isInDoubt || $0.standing == .trusted ? $0 : nil }
            if member != nil { live.insert(node.region) }
            let time = member.flatMap { times[$0.actor] }
            samples[node.region, default: []] += time.map { [$0] } ?? []
        }
        let medians = samples.mapValues { $0.isEmpty ? Int64.max : $0.sorted()[$0.count / 2].nanoseconds }
        let sorted = medians.sorted { ($0.value, $0.key ?? "") < ($1.value, $1.key ?? "") }
            .map { Region(name: $0.key, isUnmeasured: $0.value == .max && live.contains($0.key)) }
        state.withLock { $0.regions = (index, sorted) }
        return sorted
    }
}

/// Sorts hosts by their distance from one of them, for `?near=`.
///
/// A node measures only its own round trips. From another host, the distance is an estimate: its own region comes first, and then the
/// difference between the two measured times, which is a lower bound.
package struct DistanceOrder: Sendable {
    private let origin: ServiceNode
    /// The name of the host that measured the times.
    private let host: String
    private let times: [ActorID: Duration]

    /// Larger than any measured time, which is at most an hour.
    private static let otherRegion: Int64 = 1 << 50

    /// Returns nil if there is no such host, in which case Consul does not sort either.
    ///
    /// - Parameter near: a host's name, or `_agent` for this one.
    package init?(near: String, host: String, _ catalogue: ServiceCatalogue) {
        guard let origin = catalogue.node(near == "_agent" ? host : near) else { return nil }
        (self.origin, self.host, times) = (origin, host, catalogue.roundTrips.times)
    }

    /// Elements at the same distance keep their order, and those at an unknown distance go last.
    package func sorted<Element>(_ elements: [Element], by node: (Element) -> ServiceNode) -> [Element] {
        let distances = elements.map { distance(to: node($0)) ?? .max }
        return elements.indices.sorted { (distances[$0], $0) < (distances[$1], $1) }.map { elements[$0] }
    }

    private func distance(to node: ServiceNode) -> Int64? {
        if node.name == origin.name { return -1 }
        guard origin.name != host else { return measured(node) }
        guard let start = measured(origin) else { return origin.region != nil && node.region == origin.region ? 0 : nil }
        return measured(node).map { abs($0 - start) + (node.region == origin.region ? 0 : Self.otherRegion) }
    }

    private func measured(_ node: ServiceNode) -> Int64? {
        node.name == host ? 0 : node.member.flatMap { times[$0.actor]?.nanoseconds }
    }
}

extension ServiceNode {
    /// The key of a host's region in its metadata.
    static let regionKey = "region"

    package var region: String? { meta.first { $0.key == Self.regionKey && !$0.value.isEmpty }?.value }

    /// Adds a member's region to its metadata, unless that names one already.
    static func meta(_ meta: [MetaEntry], region: String?) -> [MetaEntry] {
        guard let region, !meta.contains(where: { $0.key == regionKey }) else { return meta }
        return (meta + [MetaEntry(regionKey, region)]).sorted { $0.key.utf8.lexicographicallyPrecedes($1.key.utf8) }
    }
}
