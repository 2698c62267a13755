import PatinaCore
import Synchronization

/// A part of the catalogue that somebody may wait for. Names of services are in lower case.
public enum CatalogueTopic: Hashable, Sendable {
    /// The instances of a service with their checks.
    case health(String)
    /// The instances alone.
    case instances(String)
    /// Which services there are.
    case services
    /// Which hosts there are.
    case nodes
    /// A host with its services.
    case node(String)
    /// All checks.
    case checks
    /// What is never there.
    case nothing
}

/// Which services run where, and how they are: the tables of `docs/guides/service-discovery.md` in memory, for doors that are asked many
/// times a second.
///
/// Everything may be called from any thread. `CatalogueFeed` keeps it up to date.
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

    private let contents: Mutex<Contents>
    private let changes = Atomic<UInt64>(0)

    /// Costs nothing but for what changes while it is looked at.
    private var snapshot: CatalogueState { contents.withLock { $0.state } }

    /// - Parameter now: milliseconds since 1970. Indexes begin there, so that they are greater than those of the process before this one.
    public init(now: Int64) { contents = Mutex(Contents(state: CatalogueState(index: UInt64(max(1, now))))) }

    /// Whether the tables were read. Until then there is nothing to answer with.
    public var isLoaded: Bool { contents.withLock { $0.isLoaded } }

    /// Another number after every change: as long as it stays, every answer does.
    public var version: UInt64 { changes.load(ordering: .acquiring) }

    // MARK: Questions

    /// A service by its name, in any case; nil when it has no instance.
    public func service(_ name: String) -> ServiceView? {
        let key = name.lowercased()
        return contents.withLock { $0.state.view(of: key) }
    }

    /// The names of all services, as their instances write them, each with all of its tags.
    ///
    /// - Parameter isWanted: tells the hosts whose services count; nil: all do.
    public func services(on isWanted: ((ServiceNode) -> Bool)? = nil) -> [(name: String, tags: [String])] {
        // What takes long is done on a copy, which is gone when something is to be kept.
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
            if isWanted == nil { made.append((key, summary.tags, service.instancesIndex)) }
        }
        return (found, made)
    }

    /// All hosts, by name.
    public func nodes() -> [ServiceNode] {
        let state = snapshot
        return state.hosts.filter { $0.value.isNode && $0.value.member?.hasLeft != true }.keys.sorted().map { state.node($0) }
    }

    /// A host by its name, in any case; nil when there is none.
    public func node(_ name: String) -> ServiceNode? {
        contents.withLock { contents in
            guard let name = contents.state.hostName(name), contents.state.hosts[name]?.isNode == true else { return nil }
            return contents.state.node(name)
        }
    }

    /// The services of a host, by id.
    public func instances(on node: String) -> [ServiceInstance] {
        let state = snapshot
        guard let name = state.hostName(node), let host = state.hosts[name] else { return [] }
        return host.services.keys.sorted().compactMap { state.instance(.init(node: name, id: $0)) }
    }

    /// The checks of a host and of its services, by id.
    public func checks(on node: String) -> [HealthCheck] {
        let state = snapshot
        return state.hostName(node).map { Self.checks(on: $0, state) } ?? []
    }

    /// All checks, by host and id.
    public func checks() -> [HealthCheck] {
        let state = snapshot
        return state.hosts.keys.sorted().flatMap { Self.checks(on: $0, state) }
    }

    private static func checks(on node: String, _ state: CatalogueState) -> [HealthCheck] {
        let services = state.hosts[node]?.checksOfServices.keys.sorted() ?? []
        let checks = services.flatMap { state.checks(on: node, of: $0) } + [state.presence(of: node)].compactMap { $0 }
        return checks.sorted { $0.id < $1.id }
    }

    /// The host that has an address, or else a service that has it for its own.
    public func owner(of address: Address) -> AddressOwner? {
        contents.withLock { $0.state.owner(of: Address(high: address.high, low: address.low, port: 0)) }
    }

    public enum AddressOwner: Hashable, Sendable {
        case node(String)
        case service(String)
    }

    // MARK: Waiting

    /// Counts up whenever something of the topic changes, never back, and is never 0.
    public func index(of topic: CatalogueTopic) -> UInt64 { contents.withLock { $0.state.index(of: topic) } }

    /// Calls `wake`, once and on some thread, when the topic's index gets greater than `index`.
    ///
    /// - Returns: a number for `forget`; nil when it is greater already, and `wake` will not be called.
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

    /// Changes the rows, and wakes those who wait for what moved. `body` is to be short: answers wait meanwhile.
    func update(_ body: (inout CatalogueState) -> Void) {
        let woken = contents.withLock { contents -> [Waiter] in
            body(&contents.state)
            guard !contents.waiters.isEmpty else {
                _ = contents.state.takeChanged()
                return []
            }
            return contents.state.takeChanged().flatMap { contents.waiters.removeValue(forKey: $0) ?? [] }
        }
        changes.wrappingAdd(1, ordering: .releasing)
        for waiter in woken { waiter.wake() }
    }

    /// Where services, or checks, are known.
    func places(of table: CatalogueTable) -> [CatalogueState.Place] {
        snapshot.hosts.flatMap { name, host in
            (table == .services ? Array(host.services.keys) : Array(host.checks.keys)).map { .init(node: name, id: $0) }
        }
    }

    func loaded() { contents.withLock { $0.isLoaded = true } }
}
