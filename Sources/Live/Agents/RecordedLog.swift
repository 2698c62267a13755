import PatinaIO

/// Locates the event log that an agent process recorded.
enum RecordedLog {
    /// The only log in a recording directory, or a nonexistent path if there is none.
    static func find(in folder: String) -> String {
        let names = (try? Files.list(folder)) ?? []
        return "\(folder)/\(names.first ?? "no event log")"
    }
}
