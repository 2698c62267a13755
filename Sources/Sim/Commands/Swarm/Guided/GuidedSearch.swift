/// Runs a guided swarm in generations. All runs of one are drawn before any of them begins, and their results are taken in the order of
/// their seeds: so nothing depends on the number of jobs, or on which run ends first.
struct GuidedSearch {
    private var guide: SwarmGuide
    private let first: WorkerRequest
    private let count: UInt64
    private(set) var guidance: SwarmReport.Guidance
    /// The first `SwarmReport.failuresMaximum` that failed.
    private var failed: [WorkerRequest] = []

    /// A generation has an eighth as many runs as went before it, within these bounds: small while each run teaches much, then wide enough
    /// for many cores.
    static let generationSize: ClosedRange<UInt64> = 4...256

    /// - Parameter first: the request of the first seed, of which the others are made.
    init(guide: SwarmGuide, first: WorkerRequest, count: UInt64, directory: String) {
        self.guide = guide
        self.first = first
        self.count = count
        guidance = SwarmReport.Guidance(directory: directory)
    }

    func loans(ofFailure seed: UInt64) -> [SwarmLoan]? { failed.first { $0.seed == seed }?.loans }

    /// Goes on until all seeds have run, or `done` returns false.
    ///
    /// - Returns: nil, or why workers could not be started.
    mutating func run(on pool: WorkerPool, done: (WorkerRequest, WorkerResult) -> Bool) -> String? {
        var finished: UInt64 = 0
        var goesOn = true
        while goesOn, finished < count {
            let size = min(count - finished, max(Self.generationSize.lowerBound, min(Self.generationSize.upperBound, finished / 8)))
            let start = first.seed + finished
            let draws = (start..<(start + size)).map { guide.propose(seed: $0) }
            let requests = zip(start..<(start + size), draws).map { seed, lenders in
                WorkerRequest(seed: seed, file: first.file, draws: true, mutant: first.mutant, loans: guide.loans(lenders, seed: seed))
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
            guide.weigh()
        }
        return nil
    }

    private mutating func take(_ result: WorkerResult, of request: WorkerRequest, _ lenders: SwarmGuide.Lenders) {
        // A run that failed teaches nothing: those near it would find the same failure again and again.
        guard result.valid else {
            if failed.count < SwarmReport.failuresMaximum { failed.append(request) }
            return
        }
        guard guide.learn(lenders, states: result.states) else { return }
        guidance.states = UInt64(guide.census.count)
        guidance.discoveries += 1
        guidance.lastDiscovery = request.seed - first.seed + 1
    }
}
