import PatinaIO

/// Starts the processes of a live run, so that they ignore this host's own configuration and do not outlive the run.
enum LiveChild: String {
    case agent = "PATINA_LIVE_AGENT"
    /// An operator's command, such as `patina init join`.
    case command = "PATINA_LIVE_COMMAND"

    /// The environment variable that tells the process its role.
    var variable: String { rawValue }

    /// Other variables, such as `DB__PATH`, would override the configuration file and could lead to a real database or cluster.
    private static func isInherited(_ name: String) -> Bool {
        ["PATH", "LD_LIBRARY_PATH", "LD_PRELOAD", "TMPDIR", "SQLITE_TMPDIR", "SWIFT_BACKTRACE", "LLVM_PROFILE_FILE"].contains(name)
            || name.hasSuffix("SAN_OPTIONS")
    }

    /// Starts the process from a thread that lives as long as it does, because it gets a signal when that thread exits (see `Scheduling`).
    func spawn(
        _ executable: String, _ arguments: [String], environment: [String: String] = [:], output: String,
        ended: @escaping @Sendable (ChildProcess.Ending) -> Void
    ) throws(ChildProcess.Failure) -> ChildProcess {
        let own = environment.merging(["PATINA_LOG": "warning", variable: "1"]) { given, _ in given }
        let variables = own.merging(Environment.variables.filter { Self.isInherited($0.key) }) { given, _ in given }
        let started = Monitor<Result<ChildProcess, ChildProcess.Failure>?>(nil)
        let hasEnded = Monitor(false)
        startThread(named: "parent") {
            do throws(ChildProcess.Failure) {
                let child = try ChildProcess(
                    executable: executable, arguments: arguments, environment: variables, inherits: false, output: output
                ) {
                    ended($0)
                    hasEnded.withLockBroadcasting { $0 = true }
                }
                started.withLockBroadcasting { $0 = .success(child) }
                hasEnded.wait { $0 ? () : nil }
            } catch {
                started.withLockBroadcasting { $0 = .failure(error) }
            }
        }
        let result: Result<ChildProcess, ChildProcess.Failure> = started.wait { $0 }
        return try result.get()
    }
}
