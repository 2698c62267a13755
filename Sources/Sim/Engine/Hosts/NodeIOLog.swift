import PatinaProtocol

/// A log of the events that entered nodes and the effects that left them, for `sim why`. It is a class so that a run without one pays only
/// a nil check.
package final class NodeIOLog {
    package var events: [(host: SimulatedHost, event: Event)] = []
    package var effects: [(host: SimulatedHost, effect: Effect)] = []

    package init() {}
}
