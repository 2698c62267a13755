/// Runs a guided swarm: many runs of a scenario, in generations, whose parameters `SwarmGuide` chooses.
///
/// All runs of a generation are drawn before the first one starts, and their results are processed in seed order. The search therefore
/// depends neither on the number of jobs nor on which run finishes first.
struct GuidedSearch {
    private var guide: SwarmGuide
    private var coverage = FaultCoverage()
    private let first: WorkerRequest
    private let count: UInt64
    private(set) var guidance: SwarmReport.Guidance
    /// The first `SwarmReport.failuresMaximum` that failed.
    private var failed: [WorkerRequest] = []

    /// A generation has an eighth as many runs as have finished, within these bounds. Early generations are small so that parents exist
    /// soon, and later ones are large enough for many cores.
    static let generationSize: ClosedRange<UInt64> = 4...256

    /// - Parameter first: the request for the first seed, which is the template for the others.
    init(guide: SwarmGuide, first: WorkerRequest, count: UInt64, directory: String) {
        self.guide = guide
        self.first = first
        self.count = count
        guidance = SwarmReport.Guidance(directory: directory)
    }

    func borrowedChoices(ofFailure seed: UInt64) -> [BorrowedChoice]? { failed.first { $0.seed == seed }?.borrowedChoices }

    /// Continues until all seeds have run, or `done` returns false.
    ///
    /// - Returns: nil, or why workers could not be started.
    mutating func run(on pool: WorkerPool, done: (WorkerRequest, WorkerResult) -> Bool) -> String? {
        var finished: UInt64 = 0
        var goesOn = true
        while goesOn, finished < count {
            let size = min(count - finished, max(Self.generationSize.lowerBound, min(Self.generationSize.upperBound, finished / 8)))
            let start = first.seed + finished
            let draws = (start..<(start + size)).map { guide.propose(seed: $0) }
            let requests = zip(start..<(start + size), draws).map { seed, sourceSeeds in
                WorkerRequest(
                    seed: seed, file: first.file, draws: true, mutant: first.mutant,
                    borrowedChoices: guide.borrowedChoices(sourceSeeds, seed: seed))
            }
            var waiting = requests[...]
            var results = [WorkerResult?](repeating: nil, count: requests.count)
            var taken = 0
            let problem = pool.run {
                waiting.popFirst()
            } done: { request, result in
                results[Int(request.seed - start)] = result
                while goesOn, taken < results.count, let result = results[taken] {
                    finished += 1
                    take(result, of: requests[taken], draws[taken])
                    goesOn = done(requests[taken], result)
                    taken += 1
                }
                return goesOn
            }
            if let problem { return problem }
        }
        return nil
    }

    private mutating func take(_ result: WorkerResult, of request: WorkerRequest, _ sourceSeeds: SwarmGuide.SourceSeeds) {
        // A failed run does not become a parent, because similar runs would report the same failure again.
        guard result.valid else {
            if failed.count < SwarmReport.failuresMaximum { failed.append(request) }
            return
        }
        guide.remember(sourceSeeds)
        guard coverage.add(result.faults + result.chaos) else { return }
        guidance.states = coverage.states
        guidance.discoveries += 1
        guidance.lastDiscovery = request.seed - first.seed + 1
    }
}

/// Measures how much of the fault space a guided swarm has covered, for its report. It has no influence on the search.
///
/// A fault kind or chaos point contributes one state for each power of two that its count has reached in a single run.
struct FaultCoverage {
    /// The bit length of the highest count so far, by name. Never iterated.
    private var magnitudes: [String: Int] = [:]
    private(set) var states: UInt64 = 0

    /// Adds the counts of one run, and returns true if they reach a new state.
    mutating func add(_ counts: [WorkerResult.Occurrence]) -> Bool {
        let before = states
        for occurrence in counts {
            let (magnitude, known) = (UInt64.bitWidth - occurrence.count.leadingZeroBitCount, magnitudes[occurrence.check] ?? 0)
            guard magnitude > known else { continue }
            magnitudes[occurrence.check] = magnitude
            states += UInt64(magnitude - known)
        }
        return states > before
    }
}
