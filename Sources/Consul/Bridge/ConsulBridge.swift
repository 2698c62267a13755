import PatinaClient
import PatinaCore
import PatinaIO

/// What happens to the copy of Consul's services, for whoever looks after the host.
public enum ConsulEvent: Sendable, Hashable {
    /// Rows that were written or deleted.
    case copied(rows: Int)
    /// It goes on by itself; said once for each reason.
    case failed(String)
    /// It works again.
    case recovered
    /// Something of Consul's cannot be copied.
    case leftOut(String)
}

/// Copies services and checks of the Consul agent on this host to every other host, until its task is cancelled.
///
/// It looks once a second, and at once when Consul's servers say that something changed. What cannot be read changes nothing.
public struct ConsulBridge: Sendable {
    /// Between two looks.
    static let interval: Duration = .seconds(1)
    /// Between attempts, at most.
    static let longestPause: Duration = .seconds(5)
    /// After servers that do not answer, or lists that do not block.
    static let serverPause: Duration = .seconds(10)

    private let consul: ConsulAgent
    private let mirror: ConsulMirror
    private let report: @Sendable (ConsulEvent) -> Void
    private let bell = ConsulBell()

    /// - Parameters:
    ///   - client: of the agent on this host.
    ///   - node: the name of this host in its rows.
    public init(_ consul: ConsulAgent, client: AgentClient, node: String, report: @escaping @Sendable (ConsulEvent) -> Void) {
        self.consul = consul
        mirror = ConsulMirror(client: client, node: node)
        self.report = report
    }

    public func run() async {
        await withTaskGroup(of: Void.self) { group in
            group.addTask { await copyAgain() }
            // Services, and checks.
            for list in ["catalog", "health"] { group.addTask { await watch(list) } }
        }
    }

    private func copyAgain() async {
        var pause = Self.interval
        var said: String?
        var leftOut: [String] = []
        while !Task.isCancelled {
            bell.prepare()
            do throws(ConsulFault) {
                let services = try await consul.services()
                for text in services.oddities where !leftOut.contains(text) { report(.leftOut(text)) }
                leftOut = services.oddities
                let rows = try await copy(services)
                if said != nil { report(.recovered) }
                if rows > 0 { report(.copied(rows: rows)) }
                (said, pause) = (nil, Self.interval)
            } catch {
                if Task.isCancelled { return }
                if said != error.description { report(.failed(error.description)) }
                said = error.description
                pause = min(pause * 2, Self.longestPause)
            }
            await bell.wait(atMost: pause)
        }
    }

    private func copy(_ services: ConsulServices) async throws(ConsulFault) -> Int {
        do throws(AgentClientError) {
            return try await mirror.update(to: services, now: unixMilliseconds())
        } catch {
            let reason = "\(error)"
            let isSchema = reason.contains("no such table") || reason.contains("no such column") || reason.contains("no column named")
            throw ConsulFault(isSchema ? "\(reason): `patina consul schema` prints the tables that are needed" : reason)
        }
    }

    /// Rings when a list of this host moves.
    private func watch(_ list: String) async {
        var index: UInt64 = 0
        while !Task.isCancelled {
            let began = Instant.now
            do throws(ConsulFault) {
                let node = try await consul.nodeName()
                let now = try await consul.change(of: "/v1/\(list)/node/\(AgentRequest.encoded(node))", after: index)
                if now != index {
                    // An index that fell is that of other data.
                    index = now
                    bell.ring()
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

/// Wakes the copy before its time.
private final class ConsulBell: Sendable {
    private let next = Monitor(OneShot<Bool>())

    /// What rings from here on ends the next wait.
    func prepare() { next.withLock { $0 = OneShot() } }
    func ring() { next.withLock { $0 }.complete(true) }
    func wait(atMost duration: Duration) async { _ = await next.withLock { $0 }.wait(atMost: duration) }
}
