import PatinaDiscovery
import PatinaJSON
import PatinaProtocol
import PatinaSimScenario

/// The container engine of one machine. It answers in Docker's format, outlives the agent, and tells the checks which of its containers
/// must be served.
final class SimulatedEngine: ContainerEngineDriver, @unchecked Sendable {
    private final class SimulatedContainer {
        let instance: SimulatedInstance
        /// Nil while it does not exist.
        var id: String?
        /// Nil while it runs.
        var exitCode: Int64? = 0
        var isUnhealthy = false
        var hasProbe = false
        var stopsAt: Instant?
        /// The current process of the agent got the event of this run's stop signal.
        var isStopKnown = false
        var run: Int64 = 0
        /// When the current process of the agent last read it; nil if it has changed since.
        var readAt: Instant?

        var port: Int64 { 32_768 + run % 28_000 }

        init(_ instance: SimulatedInstance) { self.instance = instance }
    }

    private static let (stopTime, slowStopTime) = (Duration.seconds(2), Duration.seconds(300))
    /// A response has reached the agent after this time.
    private static let responseTime = Duration.seconds(1)

    private let clock: VirtualClock
    private var containers: [SimulatedContainer] = []
    private var failures: [(firing: Int, kind: ContainerAction.Failure, stopped: [SimulatedContainer])] = []
    private var subscriber: (([UInt8]?) -> Void)?
    private var runs: Int64 = 0

    init(clock: VirtualClock) { self.clock = clock }

    private var isDown: Bool { failures.contains { $0.kind != .lostEvents } }

    // MARK: Faults

    /// A container that has exited can only be started or removed.
    func canPerform(_ step: ContainerAction.Step, on instance: SimulatedInstance) -> Bool {
        step == .start || containers.contains { $0.instance === instance && $0.id != nil && (step == .remove || $0.exitCode == nil) }
    }

    /// - Parameter hasProbe: applies to the container's first start.
    func perform(_ step: ContainerAction.Step, on instance: SimulatedInstance, hasProbe: Bool = false) {
        let known = containers.first { $0.instance === instance }
        let container = known ?? SimulatedContainer(instance)
        if known == nil { containers.append(container) }
        switch step {
        case .start where container.exitCode == nil && container.stopsAt == nil, .unhealthy:
            container.isUnhealthy = step == .unhealthy
            emit("health_status", container)
        case .start:
            runs += 1
            // If the agent misses a replacement, it still has the first one's checks.
            if container.run == 0 { container.hasProbe = hasProbe }
            (container.id, container.run) = (container.id ?? "c\(runs)", runs)
            (container.exitCode, container.isUnhealthy, container.stopsAt, container.isStopKnown) = (nil, false, nil, false)
            emit("start", container)
        case .stop, .slowStop:
            guard container.exitCode == nil else { break }
            container.stopsAt = clock.now + (step == .stop ? Self.stopTime : Self.slowStopTime)
            let isRead = container.readAt.map { clock.now - $0 > Self.responseTime } == true
            if isRead, failures.isEmpty, subscriber != nil { container.isStopKnown = true }
            emit("kill", container, signal: "15")
        case .reload: emit("kill", container, signal: "1")
        case .crash: exit(container, code: 1)
        case .remove:
            exit(container, code: 137)
            emit("destroy", container)
            container.id = nil
        }
        judge()
    }

    func begin(_ failure: ContainerAction.Failure, firing: Int) {
        judge()
        let stopped = containers.filter { failure == .restart && $0.exitCode == nil }
        failures.append((firing, failure, stopped))
        if isDown { subscriber.take()?(nil) }
        for container in stopped { exit(container, code: 255) }
        judge()
    }

    func end(firing: Int) {
        for container in failures.filter({ $0.firing == firing }).flatMap(\.stopped) { perform(.start, on: container.instance) }
        failures.removeAll { $0.firing == firing }
        judge()
    }

    func agentStarts() {
        subscriber = nil
        for container in containers { (container.readAt, container.isStopKnown) = (nil, false) }
        judge()
    }

    /// Call periodically.
    func advance() {
        for container in containers where container.stopsAt.map({ $0 <= clock.now }) == true { exit(container, code: 0) }
        judge()
    }

    private func exit(_ container: SimulatedContainer, code: Int64) {
        (container.exitCode, container.stopsAt) = (container.exitCode ?? code, nil)
        emit("die", container)
    }

    private func emit(_ action: String, _ container: SimulatedContainer, signal: String = "") {
        container.readAt = nil
        guard failures.isEmpty, let id = container.id else { return }
        let subject = JSONValue.members(("ID", .string(id)), ("Attributes", .members(("signal", .string(signal)))))
        subscriber?(JSONValue.members(("Type", .string("container")), ("Action", .string(action)), ("Actor", subject)).json())
    }

    /// During an outage, the agent must keep what it has read. It need not notice a change, except for the end of a container with a probe.
    private func judge() {
        for container in containers {
            let isKnown = !isDown || container.readAt != nil || container.hasProbe && container.exitCode != nil
            let isHealthy = container.stopsAt == nil ? container.exitCode == nil && !container.isUnhealthy : nil
            container.instance.isRegistered = container.isStopKnown ? false : isKnown ? isHealthy : nil
            container.instance.isDrained = false
        }
    }

    func probe(_ check: CheckDefinition) -> CheckResult {
        let isOpen = containers.contains { $0.exitCode == nil && check.probe == .tcp("127.0.0.1:\($0.port)") }
        return isOpen ? CheckResult(.passing, "") : CheckResult(.critical, "refused")
    }

    // MARK: ContainerEngineDriver

    func subscribe(_ receive: @escaping ([UInt8]?) -> Void) -> Bool {
        if !isDown { subscriber = receive }
        return !isDown
    }

    func respond(to target: String) -> (status: Int, body: [UInt8])? {
        guard !isDown else { return nil }
        guard target != "/containers/json" else {
            return (200, JSONValue.array(containers.filter { $0.exitCode == nil }.map { .members(("Id", .string($0.id ?? ""))) }).json())
        }
        guard let container = containers.first(where: { target == "/containers/\($0.id ?? "")/json" }) else {
            return (404, JSONValue.members(("message", .string("No such container"))).json())
        }
        container.readAt = clock.now
        let name = JSONValue.string(container.instance.service)
        let state = JSONValue.members(
            ("Status", .string(container.exitCode == nil ? "running" : "exited")), ("ExitCode", .integer(container.exitCode ?? 0)),
            ("StartedAt", .string("\(container.run)")),
            ("Health", .members(("Status", .string(container.isUnhealthy ? "unhealthy" : "healthy")))))
        let binding = JSONValue.members(("HostIp", .string("0.0.0.0")), ("HostPort", .string("\(container.port)")))
        let labels = JSONValue.members(
            ("SERVICE_NAME", name), ("SERVICE_CHECK_TCP", .string("\(container.hasProbe)")), ("SERVICE_CHECK_INTERVAL", .string("1s")))
        let document = JSONValue.members(
            ("Name", name), ("State", state), ("Config", .members(("Labels", labels))),
            ("NetworkSettings", .members(("Ports", .members(("80/tcp", .array([binding])))))))
        return (200, document.json())
    }
}
