import PatinaFeeds
import PatinaProtocol
import PatinaStore

/// Gives each subscriber a template of its query and a mirror of its table, and checks that both end at the current rows. Unlike most
/// checks, it takes part in the run.
final class FollowerChecker {
    /// The history is so short-lived and small that it expires and is trimmed in ordinary runs.
    static let history = (seconds: Int64(10), bytes: 256 << 10)
    /// The least time between two connections of a mirror, and between two comparisons with its table.
    private static let mirrorInterval = Duration.milliseconds(250)

    private let findings: AgentFindings
    private let timeline: Timeline
    private var now: Instant { timeline.clock.now }

    init(_ findings: AgentFindings, timeline: Timeline) { (self.findings, self.timeline) = (findings, timeline) }

    /// Starts the templates of a new process.
    func started(_ host: SimulatedHost) {
        guard let queries = host.process?.queries else { return }
        queries.templates = host.clients.map { SimulatedTemplate($0.subscriber.query) }
        for (index, template) in queries.templates.enumerated() {
            let waker = Waker { [weak self, weak host, weak template] in
                template?.noteChange()
                if let host { self?.plan(index, at: host) }
            }
            if host.settings.machine.mutant != .resultsWatched { template.watch = QueryWatch(queries.feed) { waker.wake() } }
            plan(index, at: host)
        }
    }

    /// `Sendable` is unchecked because a simulation runs on one thread.
    private struct Waker: @unchecked Sendable { let wake: () -> Void }

    private func plan(_ index: Int, at host: SimulatedHost) {
        guard let template = host.process?.queries?.templates[index], !template.isPlanned, let due = template.schedule.due else { return }
        template.isPlanned = true
        let event = SimulatorEvent.templateRenders(host: host.index, processID: host.processID, index: index)
        timeline.heap.push(event, at: (max(due, now) + SimulatedTemplate.cost).nanoseconds)
    }

    func render(_ index: Int, at host: SimulatedHost, processID: Int) {
        guard host.processID == processID, let queries = host.process?.queries else { return }
        queries.templates[index].isPlanned = false
        queries.templates[index].render(queries.reader, now: now)
        plan(index, at: host)
    }

    /// Call this before a turn of the subscriptions. It writes to the store, as an agent does for each request for the feed.
    func connectMirrors(at host: SimulatedHost) throws(StoreError) {
        guard !host.isLeased, let store = host.process?.store, let queries = host.process?.queries else { return }
        for client in host.clients where client.number != nil {
            guard let mirror = client.mirror, mirror.number == nil, mirror.retryAt <= now else { continue }
            mirror.retryAt = now + Self.mirrorInterval
            try store.keepChangeHistory()
            mirror.number = queries.subscriptions.subscribeToChanges(after: mirror.position, mirror)
        }
    }

    /// Call this after a turn, when the mirrors have received all commits.
    func check(_ host: SimulatedHost) {
        guard let queries = host.process?.queries else { return }
        let isSound = !host.awaitsRepair && !host.isDamaged && !queries.subscriptions.isRetrying
        for (index, client) in host.clients.enumerated() {
            if let mirror = client.mirror {
                if let number = mirror.number, client.awayBy > 0 {
                    queries.subscriptions.leave(number)
                    mirror.number = nil
                }
                if mirror.number != nil, mirror.checkAt <= now, findings.count(.mirrors, isInForce: isSound) {
                    mirror.checkAt = now + Self.mirrorInterval
                    if mirror.matches(queries.reader) == false {
                        findings.violated(.mirrors, "a mirror of \(mirror.table) at node:\(host.index) differs from the table")
                    }
                }
            }
            let template = queries.templates[index]
            if template.watch == nil, client.number == nil || client.isBehind || client.result.lastChange != template.seenChange {
                template.seenChange = client.result.lastChange
                template.noteChange()
                plan(index, at: host)
            }
            guard template.schedule.due == nil, findings.count(.templates, isInForce: isSound) else { continue }
            if let rows = try? ReplayedResult.bag(of: template.query, queries.reader), rows != template.file {
                findings.violated(.templates, "node:\(host.index) has no rendering due, but its file differs from \(template.query.sql)")
            }
        }
    }
}
