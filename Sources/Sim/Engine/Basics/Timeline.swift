import PatinaProtocol
import PatinaSimScenario

/// The current virtual time of a run. It is a class because the hosts' wall clocks share it.
///
/// `Sendable` is unchecked because a simulation and its stores run on one thread.
package final class VirtualClock: @unchecked Sendable {
    /// The wall-clock time at which every run begins: 2026-01-01T00:00:00Z.
    static let epochNanoseconds = Scenario.epochNanoseconds

    @exclusivity(unchecked) package var now = Instant.zero
}

/// The queue of a simulation's pending events, and the trace hash of the events that it has processed.
///
/// It is a class so that the simulation and its parts can all schedule events. Exclusivity checks are off, as in `Simulation`.
package final class Timeline {
    package let clock = VirtualClock()
    @exclusivity(unchecked) package var heap = EventHeap<SimulatorEvent>()
    @exclusivity(unchecked) package var trace = TraceHash()
}
