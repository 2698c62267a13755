import Glibc
import PatinaFeeds
import RandomQueries

/// Subscribes to random queries on all processors: `random-queries [COUNT [FIRST-SEED [MUTANT]]]`. Prints how many ran and the first
/// failures; exits with 1 when there are any. With `rights` in place of a mutant the cases are those of `SubscriptionRightsCase`.
@main
enum Main {
    static func main() async throws {
        let arguments = CommandLine.arguments.dropFirst()
        let numbers = arguments.compactMap { UInt64($0) }
        let mutant = arguments.compactMap { EvaluationMutant(rawValue: $0) }.first
        let isOfRights = arguments.contains("rights")
        let (count, first) = (numbers.first ?? 50_000, numbers.dropFirst().first ?? 0)
        let last = first + (count + UInt64(QueryCase.queries) - 1) / UInt64(QueryCase.queries)
        let workers = max(1, sysconf(Int32(_SC_NPROCESSORS_ONLN)))
        var total = QueryCase.Outcome()
        var failures: [String] = []
        try await withThrowingTaskGroup(of: [QueryCase.Outcome].self) { group in
            for worker in 0..<workers {
                group.addTask {
                    var outcomes: [QueryCase.Outcome] = []
                    for seed in stride(from: first + UInt64(worker), to: last, by: workers) {
                        outcomes.append(
                            try isOfRights ? SubscriptionRightsCase(seed: seed).run() : QueryCase(seed: seed, mutant: mutant).run())
                        if (seed - first) % 500 == 0, seed > first { note("\((seed - first) * UInt64(QueryCase.queries)) of \(count)\n") }
                    }
                    return outcomes
                }
            }
            for try await outcomes in group {
                for outcome in outcomes { total.add(outcome) }
                failures += outcomes.compactMap(\.failure)
            }
        }
        for failure in failures.prefix(10) { print("FAILED \(failure)") }
        print(
            "\(total.followed) queries followed, \(total.refused) refused, \(total.comparisons) comparisons, \(failures.count) of "
                + "\(last - first) histories failed; \(total.work.wholeRuns) whole runs, \(total.work.partialRuns) partial ones")
        exit(failures.isEmpty ? 0 : 1)
    }

    /// Progress, beside what is printed.
    private static func note(_ line: String) { _ = line.utf8CString.withUnsafeBytes { write(STDERR_FILENO, $0.baseAddress, $0.count - 1) } }
}
