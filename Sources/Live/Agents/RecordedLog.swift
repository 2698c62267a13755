import PatinaIO
import PatinaProtocol
import PatinaSim

/// Locates the event logs that an agent process recorded.
enum RecordedLog {
    /// The logs in a recording directory in order, each with the start of the next. There are several if the agent has re-executed itself,
    /// as a clone does. A directory without a log gives a nonexistent path.
    static func find(in folder: String) -> [(path: String, ended: Instant?)] {
        let paths = ((try? Files.list(folder)) ?? []).map { "\(folder)/\($0)" }
        let logs = paths.compactMap { path in (try? NodeReplay(file: path)).map { (path: path, start: $0.header.start) } }
            .sorted { $0.start < $1.start }
        guard !logs.isEmpty else { return [(paths.first ?? "\(folder)/no event log", nil)] }
        // The evaluator reports these. They count as ended, so that the process's exit is attributed to its last readable log.
        let unreadable = paths.filter { path in !logs.contains { $0.path == path } }
        return unreadable.map { ($0, logs[0].start) } + logs.indices.map { (logs[$0].path, logs.dropFirst($0 + 1).first?.start) }
    }
}
