import PatinaDiscovery
import PatinaProtocol
import PatinaSimMeasures

/// A client behind a load balancer: it watches a service with blocking queries, each at the next host, and must not miss a change.
///
/// It takes a step once a second, and does not affect the run.
final class ServiceWatcher: @unchecked Sendable {
    private static let waitTime = Duration.seconds(20)
    /// How long it may stay blocked at a host that has another answer.
    private static let tolerance = Duration.seconds(3)

    private let service: String
    private let findings: AgentFindings
    private let indexes: ForeignIndexes
    private var copy: (index: UInt64, answer: [String])?
    private var position = 0
    private var query: (catalogue: ServiceCatalogue, number: UInt64, until: Instant)?
    private var isWoken = false
    private var outdatedSince: Instant?

    init(of service: String, _ findings: AgentFindings, indexes: ForeignIndexes) {
        (self.service, self.findings, self.indexes) = (service, findings, indexes)
    }

    /// - Parameter catalogues: by host; nil for one that does not answer.
    func step(among catalogues: [ServiceCatalogue?]) {
        let (now, topic) = (findings.clock.now, CatalogueTopic.health(service.lowercased()))
        if let query {
            let isConnected = catalogues[position] === query.catalogue
            if isConnected, !isWoken, now < query.until { return checkWait(at: query.catalogue) }
            query.catalogue.forget(query.number, of: topic)
            (self.query, outdatedSince) = (nil, nil)
            // The next query comes a step later, because the client first acts on the answer.
            if isConnected { return take(from: query.catalogue, topic) }
        }
        position = (position + 1) % catalogues.count
        guard let catalogue = catalogues[position] else { return }
        isWoken = false
        let waiting = copy.flatMap { copy in
            indexes.wait(for: topic, beyond: copy.index, in: catalogue, atMost: Self.waitTime, now: now) { [weak self] in
                self?.isWoken = true
            }
        }
        if let waiting { query = (catalogue, waiting.number, now + waiting.duration) } else { take(from: catalogue, topic) }
    }

    private func take(from catalogue: ServiceCatalogue, _ topic: CatalogueTopic) {
        guard let answer = ServiceChecker.answer(of: catalogue, for: service) else { return }
        if answer != copy?.answer { findings.outcome.watchedChanges += 1 }
        copy = (catalogue.index(of: topic), answer)
    }

    private func checkWait(at catalogue: ServiceCatalogue) {
        guard let answer = ServiceChecker.answer(of: catalogue, for: service), answer != copy?.answer else {
            outdatedSince = nil
            return
        }
        let since = outdatedSince ?? findings.clock.now
        outdatedSince = since
        guard findings.clock.now - since >= Self.tolerance else { return }
        findings.violated(
            .watchers, "node:\(position) blocks a watcher of \(service) that has \(copy?.answer ?? []), although it serves \(answer)")
    }
}
