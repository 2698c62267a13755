/// Decides whether each `ChaosPoint` of one state machine fires, that is, takes a rare but legal code path for the simulator.
///
/// A disabled point costs one bit test, and in an agent all points are disabled. Each point has its own random stream, so enabling one
/// point does not change when another fires.
@usableFromInline
package struct Chaos: Sendable {
    @usableFromInline let points: UInt64
    private let often: UInt64
    private let fire: UInt32
    /// Indexed by the point's raw value; empty if no point is enabled.
    private var streams: [Random] = []
    /// The points that fired since the last call of `takeFired()`, in order.
    private var fired: [ChaosPoint] = []

    /// Disables all points.
    package init() { (points, often, fire) = (0, 0, 0) }

    /// - Parameter random: the state machine's stream. It is forked, not advanced.
    package init(_ configuration: ChaosConfiguration, random: Random) {
        points = configuration.isOn ? configuration.points : 0
        (often, fire) = (configuration.often, configuration.fire)
        guard points != 0 else { return }
        let random = random.fork("chaos")
        streams = ChaosPoint.allCases.map { random.fork($0.name) }
    }

    /// Returns true if the point fires now.
    @inlinable @inline(__always)
    package mutating func point(_ point: ChaosPoint) -> Bool { points & point.bit != 0 && fires(point) }

    @usableFromInline @inline(never)
    mutating func fires(_ point: ChaosPoint) -> Bool {
        let chance = often & point.bit == 0 ? fire : max(fire, ChaosConfiguration.oftenFire)
        guard streams[Int(point.rawValue)].chance(partsPerMillion: chance) else { return false }
        fired.append(point)
        return true
    }

    /// Returns and clears the points that have fired.
    package mutating func takeFired() -> [ChaosPoint] {
        guard !fired.isEmpty else { return [] }
        defer { fired.removeAll(keepingCapacity: true) }
        return fired
    }
}
