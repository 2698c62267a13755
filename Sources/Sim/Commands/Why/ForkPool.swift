import PatinaSimMeasures
import PatinaSimScenario

#if canImport(Darwin)
    import Darwin
#elseif canImport(Musl)
    import Musl
#else
    import Glibc
#endif

/// Executes the `ForkedRun`s of `patina sim why` in parallel in worker processes, or sequentially in this process, with the same results.
final class ForkPool {
    private let run: FailingRun
    private let file: String
    /// If nil, everything runs in this process, and a failed precondition kills it.
    private let worker: (executable: String, arguments: [String])?
    private let jobs: Int
    private var idle: [WorkerProcess] = []

    init(run: FailingRun, file: String, worker: (executable: String, arguments: [String])?, jobs: Int) {
        (self.run, self.file, self.worker) = (run, file, worker)
        self.jobs = min(max(1, jobs), WorkerPool.jobsMaximum)
        // A dead worker is detected when its output closes.
        if worker != nil { signal(SIGPIPE, SIG_IGN) }
    }

    deinit { for process in idle { _ = process.finish(kill: false) } }

    /// Returns the outcomes in the order of the requests.
    func outcomes(of forks: [ForkedRun]) throws(ScenarioError) -> [ForkedRun.Outcome] {
        guard let worker else { return forks.map { $0.outcome(of: run) } }
        var outcomes = [ForkedRun.Outcome](repeating: ForkedRun.Outcome(hasDied: true), count: forks.count)
        var busy: [(process: WorkerProcess, forked: Int)] = []
        defer { for each in busy { _ = each.process.finish(kill: true) } }
        var next = 0
        while next < forks.count || !busy.isEmpty {
            while next < forks.count, busy.count < jobs {
                guard let process = idle.popLast() ?? WorkerProcess(executable: worker.executable, arguments: worker.arguments) else {
                    throw failure("cannot start \(worker.executable): \(String(cString: strerror(errno)))")
                }
                _ = process.send(forks[next].line)
                busy.append((process, next))
                next += 1
            }
            var waiting = busy.map { pollfd(fd: $0.process.output, events: Int16(POLLIN), revents: 0) }
            if poll(&waiting, nfds_t(waiting.count), -1) < 0, errno != EINTR {
                throw failure("cannot poll the workers: \(String(cString: strerror(errno)))")
            }
            for index in waiting.indices.reversed() where waiting[index].revents != 0 {
                switch busy[index].process.receive() {
                case .nothingYet: continue
                case .ended: _ = busy.remove(at: index).process.finish(kill: true)
                case .line(let line):
                    guard let outcome = try? ForkedRun.Outcome(line: line) else {
                        throw failure("invalid response from a worker: \(line.prefix(200))")
                    }
                    outcomes[busy[index].forked] = outcome
                    idle.append(busy.remove(at: index).process)
                }
            }
        }
        return outcomes
    }

    private func failure(_ message: String) -> ScenarioError { ScenarioError(file: file, line: nil, message: message) }
}
