import PatinaIO
import PatinaLogging
import PatinaStore

/// Logs index rebuilds, and publishes indexes that cannot be rebuilt as health problems. It runs on the writer's thread.
struct DerivedDataMonitor {
    private var hasProblems = false

    mutating func update(with store: Store, for writer: WriterThread) {
        // A new problem always comes with an event.
        guard hasProblems || store.hasDerivedDataEvents else { return }
        let problems = store.derivedDataProblems
        hasProblems = !problems.isEmpty
        let logger = writer.state.withLock { state in
            state.derivedDataProblems = problems
            return state.maintenance?.logger
        }
        guard let logger else { return }
        for event in store.takeDerivedDataEvents() { logger.notice("\(event)") }
    }
}

extension WriterThread {
    var derivedDataProblems: [String] { state.withLock { $0.derivedDataProblems } }
}
