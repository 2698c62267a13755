/// The regions that this node cannot reach directly, and the member that relays its chunks to each of them.
///
/// A region counts as unreachable once two of its gateways have missed an acknowledgement, and until any of its members acknowledges
/// something. While there are chunks for it, the node sends a round of `DetourProbe`s every second. The first member whose probe returns is
/// on the fastest detour. It stays the relay until it misses a round.
struct Detours: Sendable {
    /// The maximum number of regions that are tracked. Chunks for a further one are retried one by one.
    static let limit = 256
    /// The maximum number of regions that are probed in one round.
    static let searchLimit = 32
    static let probePeriod = Duration.seconds(1)

    private struct Region: Sendable {
        /// The first gateway that missed an acknowledgement.
        let firstSilent: ActorID
        var isUnreachable = false
        var relay: ActorID?
        /// True if the relay's probe has returned in this round.
        var isConfirmed = false
        var nextRound = Instant(nanoseconds: .min)
    }

    private var regions = SortedDictionary<UInt64, Region>()

    var isEmpty: Bool { regions.isEmpty }

    func isUnreachable(_ region: UInt64) -> Bool { regions[region]?.isUnreachable ?? false }

    /// Nil if the region is reachable or no detour is known.
    func relay(to region: UInt64) -> ActorID? { regions[region]?.relay }

    /// Records that a gateway has missed an acknowledgement.
    ///
    /// - Parameter isAlone: the region has no other gateway, so a second miss by the same member is enough.
    mutating func missed(by gateway: ActorID, of region: UInt64, isAlone: Bool) {
        if let known = regions[region] {
            if isAlone || known.firstSilent != gateway { regions[region]?.isUnreachable = true }
        } else if regions.count < Self.limit {
            regions[region] = Region(firstSilent: gateway)
        }
    }

    /// Records a direct acknowledgement from a region, which ends its detour.
    mutating func reached(_ region: UInt64) { regions[region] = nil }

    /// Forgets the regions that no longer have a member.
    mutating func prune(to map: RegionMap) { for name in regions.keys where map.region(name) == nil { regions[name] = nil } }

    /// Returns true if a round of probes is due. It drops a relay whose last probe has not returned.
    mutating func startRound(to name: UInt64, now: Instant) -> Bool {
        guard var region = regions[name], region.isUnreachable, now >= region.nextRound else { return false }
        if !region.isConfirmed { region.relay = nil }
        (region.isConfirmed, region.nextRound) = (false, now + Self.probePeriod)
        regions[name] = region
        return true
    }

    /// Records that a probe has returned. Returns true if it opens a new detour.
    mutating func returned(from name: UInt64, through relay: ActorID) -> Bool {
        guard var region = regions[name], region.isUnreachable, region.relay == nil || region.relay == relay else { return false }
        let isNew = region.relay == nil
        (region.relay, region.isConfirmed) = (relay, true)
        regions[name] = region
        return isNew
    }
}

/// Tests a detour from end to end. It travels from the origin through the relay to a gateway of the region, and back the same way. It
/// names both members, so that no node has to keep state for it.
struct DetourProbe: Hashable, Sendable {
    enum Leg: UInt8, Sendable { case toRelay, toRegion, backToRelay, backToOrigin }

    var leg: Leg
    let origin: ActorID
    let relay: ActorID
    let region: UInt64
}

extension DetourProbe {
    init(from reader: inout ByteReader) throws(MalformedInput) {
        guard let leg = Leg(rawValue: try reader.readByte()) else { throw MalformedInput("a detour probe has an unknown leg") }
        self.init(leg: leg, origin: try reader.readActor(), relay: try reader.readActor(), region: try reader.readUInt64())
    }

    func write(to writer: inout ByteWriter) {
        writer.write(leg.rawValue)
        writer.write(origin)
        writer.write(relay)
        writer.write(region)
    }
}
