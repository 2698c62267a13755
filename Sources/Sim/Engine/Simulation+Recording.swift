import PatinaProtocol
import PatinaSimMeasures

/// The places where a run is recorded. Nothing here changes what happens, and without a recorder each costs one comparison.
extension Simulation {
    /// Records everything from now on. Call it before the run begins.
    package func startRecording() {
        let recorder = RunRecorder(nodes: scenario.topology.nodes, duration: scenario.duration)
        referee.recorder = recorder
        timeline.heap.push(.sample, at: recorder.interval)
    }

    /// Asks the observers what they see and know.
    package func sample() {
        if let next = referee.sample(self) { timeline.heap.push(.sample, at: next.nanoseconds) }
    }
}
