import PatinaProtocol
import PatinaStore
import PatinaTracing

/// The span of a sampled transaction, from its request to the writer until its result.
struct CommitSpan: Sendable {
    typealias Answer = @Sendable (Result<TransactionOutcome, StoreError>) -> Void

    private let span: ActiveSpan

    init(under parent: ActiveSpan) { span = parent.child("commit", .producer) }

    func leftQueue() { span.set("patina.commit.queued_us", span.elapsed.nanoseconds / 1_000) }

    /// Call it before the commit is announced, so that the broadcast finds the context.
    func record(_ result: Result<TransactionOutcome, StoreError>, groupSize: Int) {
        guard case .success(let outcome) = result else { return }
        span.set("patina.commit.group_size", groupSize)
        for chunks in outcome.chunksByVersion { span.wrote(ActorVersion(chunks[0].id.actor, chunks[0].id.version)) }
    }

    func ending(before answer: @escaping Answer) -> Answer {
        { result in
            if case .failure(let error) = result { span.end(errorType: error.code.rawValue) } else { span.end() }
            answer(result)
        }
    }
}
