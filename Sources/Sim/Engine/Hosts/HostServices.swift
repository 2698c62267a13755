import PatinaDiscovery
import PatinaJSON
import PatinaProtocol
import PatinaSimScenario

/// A file of a host's service registry. It is written atomically and durably, so of the disk's faults only refused writes apply.
///
/// A simulation has one thread, which is why `Sendable` is unchecked here and below.
final class SimulatedFile: LocalFile, @unchecked Sendable {
    let path: String
    var content: [UInt8]?
    var isWritable: () -> Bool = { false }

    init(_ path: String) { self.path = path }

    var size: Int? { content?.count }
    func read(limit: Int) throws(FileFailure) -> [UInt8] { content ?? [] }

    func replace(with bytes: [UInt8], isDurable: Bool) throws(FileFailure) {
        guard isWritable() else { throw FileFailure("the disk refuses the write") }
        content = bytes
    }

    func append(_ bytes: [UInt8]) throws(FileFailure) { try replace(with: (content ?? []) + bytes, isDurable: true) }
    func truncate(to size: Int) -> Bool { content?.count == size }
    func setAside() -> String? { content.take().map { _ in path + "-unreadable" } }
}

/// An instance of a service as its clients know it: what they have asked for, what was acknowledged, and whether its backend works.
final class SimulatedInstance: @unchecked Sendable {
    /// The longest time in which a check notices a change of its backend.
    static let checkTime = Duration.seconds(5)

    let service: String
    private let clock: VirtualClock
    /// Nil while a request is under way, and after one has failed.
    var isRegistered: Bool? = false { didSet { update() } }
    /// A client has tried to register it at some time.
    private(set) var wasRegistered = false
    var isDrained: Bool? = false { didSet { update() } }
    /// The kinds of checks that may be registered.
    var checks: [ServiceAction.Check] = [] { didSet { update() } }
    /// For each failure of the backend, whether probes hang.
    var failures: [(firing: Int?, hangs: Bool)] = [] { didSet { update() } }
    /// The number of requests that are under way. With several, their order is not known.
    var requests = 0
    /// Whether it should be served, and since when its checks must have known that; nil if that is uncertain.
    private(set) var truth: (isHealthy: Bool, since: Instant)?
    /// Since when it has been unregistered, drained and failing.
    private var deadSince: [Instant?] = [nil, nil, nil]

    init(_ service: String, clock: VirtualClock) {
        (self.service, self.clock) = (service, clock)
        deadSince[0] = clock.now - .seconds(3_600)
        update()
    }

    var checkID: String { "service:\(service)" }

    func definition(_ check: ServiceAction.Check) -> JSONValue { check.definition(of: service, probing: "localhost:80") }

    private func update() {
        let (known, holds) = (clock.now + Self.checkTime, [isRegistered == false, isDrained == true, isFailing])
        if isRegistered != false { wasRegistered = true }
        // A deregistration must not interrupt a death. If another reason ends, hosts may learn of that before they learn of the next.
        if holds[0], deadSince[0] == nil, let truth, !truth.isHealthy { deadSince[0] = truth.since }
        deadSince = zip(holds, deadSince).map { $0 ? $1 ?? known : nil }
        if let since = deadSince.compactMap({ $0 }).min() {
            truth = (false, since)
        } else if isRegistered == true, isDrained == false, failures.isEmpty || checks == [.none] {
            if truth?.isHealthy != true { truth = (true, known) }
        } else {
            truth = nil
        }
    }

    private var isFailing: Bool { !failures.isEmpty && !checks.contains(.none) }
}

/// The services of one machine, and the files of its registry. They outlive the agent's processes.
final class HostServices {
    let (definitions, times) = (SimulatedFile("state.db-services"), SimulatedFile("state.db-services-times"))
    private(set) var instances: [SimulatedInstance] = []
    /// Nil unless the scenario has containers.
    var engine: SimulatedEngine?
    /// The database was replaced and has not caught up, so a change of maintenance mode may lose against an earlier one.
    var lacksOwnRows = false
    private let clock: VirtualClock

    init(clock: VirtualClock) { self.clock = clock }

    func instance(of service: String) -> SimulatedInstance {
        if let known = instances.first(where: { $0.service == service }) { return known }
        instances.append(SimulatedInstance(service, clock: clock))
        return instances[instances.count - 1]
    }

    /// The database was replaced, and maintenance mode is stored there.
    func databaseReplaced(losingFiles: Bool) {
        lacksOwnRows = true
        if losingFiles { (definitions.content, times.content) = (nil, nil) }
        for instance in instances {
            instance.isDrained = nil
            if losingFiles { (instance.isRegistered, instance.checks) = (false, []) }
        }
    }
}
