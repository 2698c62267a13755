import PatinaIO
import PatinaProtocol
import PatinaStore

/// Queries that need a table whose rebuild has not finished.
extension ReaderPool {
    /// How long they wait, as writes do.
    static let rebuildWait = Duration.seconds(35)
    /// Half of the requests that a route of the HTTP API serves at once, so that queries of other tables are still served. Callers with a
    /// thread of their own are limited by their connections.
    private static let parkedLimit = 64
    private static let pollInterval = Duration.milliseconds(20)

    /// Returns false if the query has waited long enough, or if too many wait.
    func reserveParking(for query: RunningQuery) -> Bool {
        let deadline = query.rebuildDeadline ?? .now + min(query.timeout ?? Self.rebuildWait, Self.rebuildWait)
        query.rebuildDeadline = deadline
        return state.withLock { state in
            guard Instant.now < deadline, query.hasCallerThread || state.parked < Self.parkedLimit else { return false }
            state.parked += 1
            return true
        }
    }

    /// Queues the query again once it can run, or has to fail.
    func park(_ query: RunningQuery) {
        Task { [self] in
            await waitForRebuilds(of: query.statement, until: query.rebuildDeadline ?? .now) {
                state.withLock { _ in query.verdict != nil }
            }
            state.withLock { state in
                state.parked -= 1
                query.since = .now
            }
            _ = enqueue(query)
        }
    }

    func waitForRebuilds(of statement: Statement, until deadline: Instant, isCancelled: () -> Bool = { false }) async {
        var waiting: [DefinitionGap] = []
        while Instant.now < deadline, !isCancelled(), !state.withLock({ $0.isStopped }) {
            let gaps = source.definitions.current
            guard !gaps.isEmpty, gaps == waiting || gaps.refusal(of: statement) == .rebuildPending,
                (try? await Task.sleep(for: Self.pollInterval)) != nil
            else { return }
            waiting = gaps
        }
    }
}
