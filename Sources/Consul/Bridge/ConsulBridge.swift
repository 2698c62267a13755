import PatinaClient
import PatinaCore
import PatinaIO

/// An event of the sync from Consul, for the log.
public enum ConsulEvent: Sendable, Hashable {
    /// Rows that were written or deleted.
    case copied(rows: Int)
    /// The sync failed and will be retried. Reported once per reason.
    case failed(String)
    /// The sync works again.
    case recovered
    /// A service or check was skipped.
    case leftOut(String)
}

/// Syncs the services and checks of the local Consul agent into the replicated tables, until its task is cancelled.
///
/// It polls once a second, and immediately when Consul's servers report a change. If Consul cannot be read, its rows stay, and the
/// host gets a critical check after a while.
public struct ConsulBridge: Sendable {
    /// The polling interval.
    static let interval: Duration = .seconds(1)
    /// The maximum backoff after failures.
    static let longestPause: Duration = .seconds(5)
    /// The delay after a blocking query that failed or returned early without a change.
    static let serverPause: Duration = .seconds(10)

    /// How long Consul may be unreadable before the host gets a critical check; nil for no limit.
    package var criticalAfter: Duration? = .seconds(30)
    /// Receives the health problem while Consul is unreadable.
    package var problem = Monitor<String?>(nil)

    /// See `ServiceRegistry.hasOlderMembers`. A sync outside the agent cannot tell.
    package var hasOlderMembers: @Sendable () async -> Bool = { false }

    private let consul: ConsulAgent
    private let mirror: ConsulMirror
    private let report: @Sendable (ConsulEvent) -> Void
    /// Learns whether each attempt to write the rows has succeeded.
    package var noteStored: @Sendable (Bool) async -> Void = { _ in }
    private let wakeup = ConsulWakeup()

    /// - Parameters:
    ///   - client: a client of the Patina agent on this host.
    ///   - node: the name of this host in its rows.
    public init(_ consul: ConsulAgent, client: AgentClient, node: String, report: @escaping @Sendable (ConsulEvent) -> Void) {
        self.consul = consul
        mirror = ConsulMirror(client: client, node: node, details: ConsulDetailsMirror(client: client, node: node))
        self.report = report
    }

    public func run() async {
        await withTaskGroup(of: Void.self) { group in
            group.addTask { await syncRepeatedly() }
            // `catalog` lists the services, and `health` the checks.
            for list in ["catalog", "health"] { group.addTask { await watch(list) } }
        }
    }

    private func syncRepeatedly() async {
        var pause = Self.interval
        var lastError: String?
        var leftOut: [String] = []
        var outage = ConsulOutage(criticalAfter: criticalAfter)
        while !Task.isCancelled {
            wakeup.prepare()
            do throws(ConsulError) {
                let services = try await read(&outage)
                let oddities = services.oddities + [mirror.details.problem].compactMap(\.self)
                for text in oddities where !leftOut.contains(text) { report(.leftOut(text)) }
                leftOut = oddities
                let rows = try await copy(services)
                if lastError != nil { report(.recovered) }
                if rows > 0 { report(.copied(rows: rows)) }
                (lastError, pause) = (nil, Self.interval)
            } catch {
                if Task.isCancelled { return }
                if lastError != error.description { report(.failed(error.description)) }
                lastError = error.description
                pause = min(pause * 2, Self.longestPause)
            }
            await wakeup.wait(atMost: pause)
        }
    }

    private func read(_ outage: inout ConsulOutage) async throws(ConsulError) -> ConsulServices {
        defer { problem.withLock { [text = outage.problem(at: .now)] in $0 = text } }
        do throws(ConsulError) {
            let services = try await consul.services()
            outage.succeeded()
            return services
        } catch {
            outage.failed(at: .now)
            // A failed write is repeated with the next poll.
            if outage.isCritical(at: .now), !Task.isCancelled {
                let isStored = (try? await mirror.markOutage(now: unixMilliseconds())) != nil
                if !Task.isCancelled { await noteStored(isStored) }
            }
            throw error
        }
    }

    private func copy(_ services: ConsulServices) async throws(ConsulError) -> Int {
        do throws(AgentClientError) {
            let rows = try await mirror.update(to: services, now: unixMilliseconds(), hasOlderMembers: hasOlderMembers)
            await noteStored(true)
            return rows
        } catch {
            if !Task.isCancelled { await noteStored(false) }
            let reason = "\(error)"
            let isSchema = reason.contains("no such table") || reason.contains("no such column") || reason.contains("no column named")
            throw ConsulError(isSchema ? "\(reason): `patina consul schema` prints the required tables" : reason)
        }
    }

    /// Wakes the sync whenever Consul's list for this host changes.
    private func watch(_ list: String) async {
        var index: UInt64 = 0
        while !Task.isCancelled {
            let began = Instant.now
            do throws(ConsulError) {
                let node = try await consul.nodeName()
                let now = try await consul.change(of: "/v1/\(list)/node/\(AgentRequest.encoded(node))", after: index)
                if now != index {
                    // A lower index means that Consul's state was reset, which is a change too.
                    index = now
                    wakeup.ring()
                    continue
                }
                if Instant.now - began > .seconds(1) { continue }
            } catch {
                index = 0
            }
            try? await Task.sleep(for: Self.serverPause)
        }
    }
}

/// Wakes the sync before its next scheduled poll.
private final class ConsulWakeup: Sendable {
    private let next = Monitor(OneShot<Bool>())

    /// A signal from now on ends the next wait.
    func prepare() { next.withLock { $0 = OneShot() } }
    func ring() { next.withLock { $0 }.complete(true) }
    func wait(atMost duration: Duration) async { _ = await next.withLock { $0 }.wait(atMost: duration) }
}
