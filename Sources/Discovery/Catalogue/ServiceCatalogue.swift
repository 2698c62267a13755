import PatinaCore
import PatinaHost
import Synchronization

/// A part of the service catalog that a blocking query can wait on. Names are in lower case.
public enum CatalogueTopic: Hashable, Sendable {
    /// The instances of a service with their checks.
    case health(String)
    /// The instances alone.
    case instances(String)
    /// The list of services.
    case services
    /// The list of hosts.
    case nodes
    /// A host with its services.
    case node(String)
    /// All checks.
    case checks
    /// The checks that name a service.
    case serviceChecks(String)
    /// The checks of a host and of its services.
    case nodeChecks(String)
    /// The prepared queries.
    case queries
    /// A topic that never changes.
    case nothing
}

/// The service catalog: where each service runs and how healthy it is. It mirrors the tables of `docs/guides/service-discovery.md` in
/// memory, so that DNS and the Consul API can respond without running SQL.
///
/// It is thread-safe. `CatalogueFeed` keeps it up to date.
public final class ServiceCatalogue: Sendable {
    private struct Waiter {
        var number: UInt64
        var wake: @Sendable () -> Void
    }

    private struct Contents {
        var state: CatalogueState
        var isLoaded = false
        var waiters: [CatalogueTopic: [Waiter]] = [:]
        var nextWaiter: UInt64 = 0
    }

    /// Larger updates are applied to a copy of the state.
    static let rowsUnderLock = 200

    /// The state of the node whose database the catalog mirrors.
    package let availability: AvailabilityBoard
    private let contents: Mutex<Contents>
    private let changes = Atomic<UInt64>(0)
    private let changed: @Sendable () -> Void
    package let roundTrips = RoundTrips()
    let preparedQueries = Mutex(PreparedQuerySet())

    package var queries: PreparedQuerySet { preparedQueries.withLock { $0 } }

    /// A copy-on-write snapshot, which is free unless the catalog changes while it is in use.
    private var snapshot: CatalogueState { contents.withLock { $0.state } }

    /// - Parameters:
    ///   - index: from `initialIndex`.
    ///   - changed: called after every update. It must be fast.
    package init(index: UInt64, availability: AvailabilityBoard, changed: @escaping @Sendable () -> Void) {
        self.availability = availability
        self.changed = changed
        contents = Mutex(Contents(state: CatalogueState(index: index)))
    }

    /// The first index of blocking queries in a process; changes count up from it.
    ///
    /// It is the time in microseconds, so a restart raises all indexes, and two agents practically never report the same index for
    /// different states. The random part, under 100 ms, separates agents that start together. A restart takes longer.
    ///
    /// - Parameter now: milliseconds since 1970.
    package static func initialIndex(at now: Int64, seed: UInt64) -> UInt64 { UInt64(max(1, now)) * 1_000 + seed % 100_000 }

    /// Whether the catalog can answer for the whole cluster: it is loaded, and the node has synced.
    package var isServing: Bool { isLoaded && availability.mayServeCatalog }

    /// Whether the tables have been loaded. No query can be answered before that.
    public var isLoaded: Bool { contents.withLock { $0.isLoaded } }

    /// Changes with every update. Cached responses are valid as long as it stays the same.
    public var version: UInt64 { changes.load(ordering: .acquiring) }

    // MARK: Queries

    /// As `ServiceView.instances(upTo:where:)`. A node whose copy is out of date also returns nil if no instance is healthy.
    package func instances<Failure>(
        of view: ServiceView?, upTo worst: ServiceHealth, where isWanted: (ServiceView.Instance) throws(Failure) -> Bool
    ) throws(Failure) -> [ServiceView.Instance]? {
        guard let found = view == nil ? [] : try view?.instances(upTo: worst, where: isWanted) else { return nil }
        return found.contains { $0.health <= worst } || availability.mayAnswerEmpty ? found : nil
    }

    /// Looks up a service case-insensitively. Returns nil if it has no instance.
    public func service(_ name: String) -> ServiceView? {
        let key = name.lowercased()
        return contents.withLock { $0.state.view(of: key) }
    }

    /// All services as of one moment, by name.
    func views() -> [ServiceView] {
        let before = version
        let views = services().compactMap { service($0.name) }
        guard version != before else { return views }
        // The first pass has cached the views of the unchanged services.
        var state = snapshot
        return state.services.keys.compactMap { state.view(of: $0) }.sorted { $0.name.utf8.lexicographicallyPrecedes($1.name.utf8) }
    }

    /// The names of all services, as their instances spell them, each with all of its tags.
    ///
    /// - Parameter isWanted: selects the hosts to include; nil includes all.
    public func services(on isWanted: ((ServiceNode) -> Bool)? = nil) -> [(name: String, tags: [String])] {
        // The slow part runs on a snapshot, which is released before the cache is written so that no copy is triggered.
        let (found, made) = Self.summaries(snapshot, isWanted)
        if !made.isEmpty { contents.withLock { for each in made { $0.state.keep(each.tags, of: each.key, asOf: each.index) } } }
        return found.sorted { $0.name.utf8.lexicographicallyPrecedes($1.name.utf8) }
    }

    private static func summaries(
        _ state: CatalogueState, _ isWanted: ((ServiceNode) -> Bool)?
    ) -> (found: [(name: String, tags: [String])], made: [(key: String, tags: [String], index: UInt64)]) {
        var found: [(name: String, tags: [String])] = []
        var made: [(key: String, tags: [String], index: UInt64)] = []
        for (key, service) in state.services {
            var service = service
            if let isWanted {
                service.places.removeAll { !isWanted(state.node($0.node)) }
            } else if let tags = service.tags, let name = service.places.first.flatMap(state.instance)?.name {
                found.append((name, tags))
                continue
            }
            guard let summary = state.summary(of: service) else { continue }
            found.append(summary)
            if isWanted == nil { made.append((key, summary.tags, state.index(of: .instances(key)))) }
        }
        return (found, made)
    }

    /// All hosts, by name.
    public func nodes() -> [ServiceNode] {
        let state = snapshot
        return state.hosts.sortedEntries.filter(\.value.isNode).map(\.key).map { state.node($0) }
    }

    /// Looks up a host case-insensitively.
    public func node(_ name: String) -> ServiceNode? {
        contents.withLock { contents in
            guard let name = contents.state.hostName(name), contents.state.hosts[name]?.isNode == true else { return nil }
            return contents.state.node(name)
        }
    }

    /// The services of a host, by id.
    public func instances(on node: String) -> [ServiceInstance] { Self.instances(on: node, snapshot) }

    private static func instances(on node: String, _ state: CatalogueState) -> [ServiceInstance] {
        guard let name = state.hostName(node), let host = state.hosts[name] else { return [] }
        return host.services.sortedKeys.compactMap { state.instance(.init(node: name, id: $0)) }
    }

    /// The services and checks of a host as of one moment. Read separately, a service could lack its checks and look healthy.
    public func instancesAndChecks(on node: String) -> (instances: [ServiceInstance], checks: [HealthCheck]) {
        let state = snapshot
        return (Self.instances(on: node, state), state.hostName(node).map { Self.checks(on: $0, state) } ?? [])
    }

    /// The checks of a host and of its services, by id.
    public func checks(on node: String) -> [HealthCheck] {
        let state = snapshot
        return state.hostName(node).map { Self.checks(on: $0, state) } ?? []
    }

    /// The checks that name a service, in any case, by host and id.
    public func checks(ofService name: String) -> [HealthCheck] { snapshot.checks(ofService: name.lowercased()) }

    /// The number of `checks(ofService:)`.
    public func checkCount(ofService name: String) -> Int { contents.withLock { $0.state.namedChecks[name.lowercased()]?.count ?? 0 } }

    /// All checks, by host and id.
    public func checks() -> [HealthCheck] {
        let state = snapshot
        return state.hosts.sortedKeys.flatMap { Self.checks(on: $0, state) }
    }

    private static func checks(on node: String, _ state: CatalogueState) -> [HealthCheck] {
        var services = state.hosts[node]?.checksOfServices.sortedKeys ?? []
        if let host = state.hosts[node], host.member?.hasUnstoredChanges == true {
            services = BytewiseSet(services + host.services.sortedKeys + [""]).sorted()
        }
        let checks = services.flatMap { state.checks(on: node, of: $0) } + [state.presence(of: node)].compactMap { $0 }
        return checks.sorted { $0.id < $1.id }
    }

    /// The checks of one host or of all, such that an instance has the same health as in its service's answer.
    ///
    /// - Returns: nil if that health is unknown, because this node is cut off or out of date.
    package func servedChecks(on node: String? = nil) -> [HealthCheck]? {
        var state = snapshot
        var (checks, known) = ([HealthCheck](), BytewiseDictionary<Set<CatalogueState.Place>?>())
        for name in node.map({ state.hostName($0).map { [$0] } ?? [] }) ?? state.hosts.sortedKeys {
            guard let served = state.served(Self.checks(on: name, state), on: name, known: &known) else { return nil }
            checks += served
        }
        return checks
    }

    /// Runs a lookup that is fast, because it blocks all others.
    func read<Result: Sendable>(_ body: (inout CatalogueState) -> Result) -> Result { contents.withLock { body(&$0.state) } }

    /// The host with this address, or else a service that has it as its own address.
    public func owner(of address: Address) -> AddressOwner? {
        contents.withLock { $0.state.owner(of: Address(high: address.high, low: address.low, port: 0)) }
    }

    public enum AddressOwner: Hashable, Sendable {
        case node(String)
        case service(String)
    }

    // MARK: Waiting

    /// Increases whenever the topic changes. It is never 0.
    public func index(of topic: CatalogueTopic) -> UInt64 { contents.withLock { $0.state.index(of: topic) } }

    /// Calls `wake` once, on any thread, when the topic's index exceeds `index`.
    ///
    /// - Returns: a handle for `forget`, or nil if the index is already greater, in which case `wake` is not called.
    public func wait(for topic: CatalogueTopic, beyond index: UInt64, _ wake: @escaping @Sendable () -> Void) -> UInt64? {
        contents.withLock { contents in
            guard contents.state.index(of: topic) <= index else { return nil }
            contents.nextWaiter += 1
            contents.waiters[topic, default: []].append(Waiter(number: contents.nextWaiter, wake: wake))
            return contents.nextWaiter
        }
    }

    /// - Returns: false when the waiter was woken, or is about to be.
    @discardableResult
    public func forget(_ number: UInt64, of topic: CatalogueTopic) -> Bool {
        contents.withLock { contents in
            guard let place = contents.waiters[topic]?.firstIndex(where: { $0.number == number }) else { return false }
            contents.waiters[topic]?.remove(at: place)
            if contents.waiters[topic]?.isEmpty == true { contents.waiters[topic] = nil }
            return true
        }
    }

    // MARK: Changes

    /// Applies whole commits in one step. Only one task may change the catalog.
    func apply(_ update: CatalogueUpdate) {
        guard contents.withLock({ $0.state.cost(of: update) }) > Self.rowsUnderLock else { return self.update { $0.apply(update) } }
        // Lookups continue meanwhile. What they add to the old state is only cached, and can be lost.
        var state = snapshot
        state.apply(update)
        self.update { swap(&$0, &state) }
    }

    /// Applies changes and wakes the affected waiters. `body` must be fast, because it blocks all lookups.
    func update(_ body: (inout CatalogueState) -> Void) {
        let woken = contents.withLock { contents -> [Waiter] in
            body(&contents.state)
            changes.wrappingAdd(1, ordering: .releasing)
            guard !contents.waiters.isEmpty else {
                _ = contents.state.takeChanged()
                return []
            }
            return contents.state.takeChanged().flatMap { contents.waiters.removeValue(forKey: $0) ?? [] }
        }
        for waiter in woken.sorted(by: { $0.number < $1.number }) { waiter.wake() }
        changed()
    }

    func loaded() { contents.withLock { $0.isLoaded = true } }
}
