import PatinaProtocol
import PatinaSimScenario

/// Node health reports, for scenarios with `swim.conditions`.
extension Simulation {
    /// The same period as in an agent.
    private static let conditionPeriod = Duration.seconds(3)
    /// Until the faults end, each node's free disk space changes this often, so that there is always something to report.
    private static let roomPeriod = Duration.seconds(12)

    func scheduleCondition(at host: Host) {
        timeline.heap.push(.tellsCondition(host: host.index, life: host.life), at: (clock.now + Self.conditionPeriod).nanoseconds)
    }

    func tellCondition(at host: Host, life: Int) {
        guard host.life == life, let process = host.process else { return }
        let time = min(clock.now - .zero, scenario.duration - scenario.drain) + .seconds(host.index)
        var condition = MemberCondition()
        condition.build = "life \(life)"
        condition.missingVersions = process.node.lack.versions
        condition.freeBytes = 1 << (30 + time.nanoseconds / Self.roomPeriod.nanoseconds % 8)
        timeline.trace.record(.timer, host: host.index, at: clock.now)
        deliver(input: .command(.report(condition)), to: host)
        scheduleCondition(at: host)
    }
}
