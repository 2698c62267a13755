import PatinaProtocol
import PatinaSimScenario

/// Node health reports, for scenarios with `swim.conditions`.
extension Simulation {
    /// The same period as in an agent.
    private static let healthReportPeriod = Duration.seconds(3)
    /// Until the faults end, each node's free disk space changes this often, so that there is always something to report.
    private static let freeSpacePeriod = Duration.seconds(12)

    func scheduleHealthReport(at host: SimulatedHost) {
        timeline.heap.push(
            .reportsHealth(host: host.index, processID: host.processID), at: (clock.now + Self.healthReportPeriod).nanoseconds)
    }

    func reportHealth(at host: SimulatedHost, processID: Int) {
        guard host.processID == processID, host.isUp else { return }
        sendHealthReport(at: host)
        scheduleHealthReport(at: host)
    }

    func sendHealthReport(at host: SimulatedHost) {
        guard host.settings.machine.reportsHealth, let process = host.process else { return }
        let time = min(clock.now - .zero, scenario.duration - scenario.drain) + .seconds(host.index)
        var condition = NodeHealth()
        condition.build = "life \(host.processID)"
        condition.missingVersions = process.node.lack.versions
        condition.freeBytes = 1 << (30 + time.nanoseconds / Self.freeSpacePeriod.nanoseconds % 8)
        process.core.controllers?.describe(in: &condition)
        timeline.trace.record(.timer, host: host.index, at: clock.now)
        deliver(input: .command(.report(condition)), to: host)
    }
}
