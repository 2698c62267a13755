import PatinaAccess
import PatinaProtocol

/// Replication lag by the region in which a write was made and, in a small cluster, by its host.
struct OriginLags {
    /// Hosts have their own windows in clusters of up to this many live members.
    static let hostLimit = 50
    /// The maximum number of regions with a window. Writes from further regions are not counted.
    static let regionLimit = 64

    /// One for each member that the node knows.
    private var members: [ActorID: (region: String, isPresent: Bool)] = [:]
    private var present = 0
    /// One for each origin with recent writes.
    private var windows: [(origin: ArrivalLag.Origin, window: LagWindow, total: LagTotal)] = []
    /// The totals of discarded windows, for at most `regionLimit` regions.
    private var previousTotals: [String: LagTotal] = [:]
    /// Each member's indexes in `windows`, so that a write costs one lookup.
    private var places: [ActorID: [Int]] = [:]

    mutating func show(_ changes: MemberChanges) {
        for actor in changes.forgotten { set(nil, of: actor) }
        for row in changes.rows { set((row.attributes.region ?? "", row.state.isPresent), of: row.record.actor) }
        places.removeAll()
        if present > Self.hostLimit { windows.removeAll { $0.origin.isHost } }
    }

    private mutating func set(_ member: (region: String, isPresent: Bool)?, of actor: ActorID) {
        present += (member?.isPresent == true ? 1 : 0) - (members[actor]?.isPresent == true ? 1 : 0)
        members[actor] = member
    }

    mutating func record(_ lag: Duration, of actor: ActorID, now: Instant) {
        for place in places[actor] ?? findPlaces(of: actor) {
            windows[place].window.record(lag, now: now)
            windows[place].total.add(LagTotal(count: 1, sum: lag))
        }
    }

    private mutating func findPlaces(of actor: ActorID) -> [Int] {
        guard let region = members[actor]?.region else { return [] }
        let origins: [ArrivalLag.Origin] = present <= Self.hostLimit ? [.region(region), .host(actor)] : [.region(region)]
        var found: [Int] = []
        for origin in origins {
            if let place = windows.firstIndex(where: { $0.origin == origin }) {
                found.append(place)
            } else if windows.count(where: { $0.origin.isHost == origin.isHost }) < (origin.isHost ? Self.hostLimit : Self.regionLimit) {
                found.append(windows.count)
                windows.append((origin, LagWindow(), LagTotal()))
            }
        }
        places[actor] = found
        return found
    }

    /// The lags of the last two minutes. Windows without a write in that time are discarded.
    mutating func lags(now: Instant) -> [ArrivalLag] {
        let lags = windows.compactMap { origin, window, _ -> ArrivalLag? in
            guard let median = window.percentile(50, now: now), let high = window.percentile(99, now: now) else { return nil }
            return ArrivalLag(origin, median: median, percentile99: high)
        }
        if lags.count < windows.count {
            for (origin, _, total) in windows where !lags.contains(where: { $0.origin == origin }) {
                guard case .region(let name) = origin, previousTotals[name] != nil || previousTotals.count < Self.regionLimit else {
                    continue
                }
                previousTotals[name, default: LagTotal()].add(total)
            }
            windows.removeAll { each in !lags.contains { $0.origin == each.origin } }
            places.removeAll()
        }
        return lags
    }

    /// The totals since startup, by region.
    var totals: [String: LagTotal] {
        var totals = previousTotals
        for (origin, _, total) in windows {
            if case .region(let name) = origin { totals[name, default: LagTotal()].add(total) }
        }
        return totals
    }
}

extension ArrivalLag.Origin {
    fileprivate var isHost: Bool { if case .host = self { true } else { false } }
}
