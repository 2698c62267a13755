import PatinaCore
import PatinaJSON

/// The rows of all services, checks and hosts, and what moves when one of them changes.
///
/// Rows are kept as bytes and read when somebody asks for their service: most never are.
struct CatalogueState {
    /// A row's values behind its key, as `ValueCodec` writes them.
    typealias Cells = [UInt8]

    struct Check {
        var serviceID: String
        var cells: Cells
    }

    /// Everything that is known under the name of a host.
    struct Host {
        var services: [String: Cells] = [:]
        var checks: [String: Check] = [:]
        /// Ids of checks by the service's id, which is empty for those of the host; in ascending order.
        var checksOfServices: [String: [String]] = [:]
        var member: ServiceNode.MemberFacts?
        /// Its row in `consul_nodes`.
        var record: NodeRecord?
        /// When the host or one of its services changed.
        var index: UInt64 = 0

        var isEmpty: Bool { services.isEmpty && checks.isEmpty && member == nil && record == nil }
        var isNode: Bool { member != nil || record != nil }
    }

    struct NodeRecord: Hashable {
        var address: String
        var meta: [MetaEntry]
    }

    struct Place: Hashable, Comparable {
        var node: String
        var id: String

        static func < (left: Place, right: Place) -> Bool { (left.node, left.id) < (right.node, right.id) }
    }

    struct Service {
        /// In ascending order.
        var places: [Place] = []
        /// When an instance came, changed or went; and when that happened, or a check of one did.
        var instancesIndex: UInt64
        var healthIndex: UInt64
        /// Made when somebody asks, as are the tags of all instances.
        var view: ServiceView?
        var tags: [String]?
        /// Hosts on which something changed since the view was made.
        var changedHosts: Set<String> = []
    }

    private(set) var hosts: [String: Host] = [:]
    /// By the name in lower case.
    private(set) var services: [String: Service] = [:]
    /// The names of hosts by their names in lower case.
    private var folded: [String: String] = [:]
    /// Services with an address of their own, by it, in ascending order.
    private var ownAddresses: [Address: [Place]] = [:]
    /// Hosts by their address; made when somebody asks.
    private var hostAddresses: [Address: String]?
    private var viewCount = 0
    /// Of the latest change.
    private(set) var index: UInt64
    private(set) var servicesIndex: UInt64
    private(set) var nodesIndex: UInt64
    private(set) var checksIndex: UInt64
    /// When a service lost its last instance. Who waits for one that is not there is woken by its arrival, and by nothing else.
    private(set) var extinctionIndex: UInt64
    /// What changed since `takeChanged` was called.
    private var changed: Set<CatalogueTopic> = []
    /// Before that, a host without a member may be one of which nothing was heard yet.
    private(set) var knowsMembers = false

    /// Services whose views are kept.
    static let viewLimit = 8_192

    init(index: UInt64) {
        self.index = index
        (servicesIndex, nodesIndex, checksIndex, extinctionIndex) = (index, index, index, index)
    }

    mutating func takeChanged() -> Set<CatalogueTopic> {
        defer { changed = [] }
        return changed
    }

    // MARK: Rows

    /// - Parameter cells: nil when the row is gone.
    mutating func setService(_ place: Place, _ cells: Cells?) {
        let old = hosts[place.node]?.services[place.id]
        guard old != cells else { return }
        index += 1
        servicesIndex = index
        changed.insert(.services)
        changed.insert(.node(place.node))
        let oldName = old.map(Self.serviceKey)
        let newName = cells.map(Self.serviceKey)
        hosts[place.node, default: Host()].services[place.id] = cells
        hosts[place.node]?.index = index
        setOwnAddress(of: place, old.flatMap(Self.ownAddress), cells.flatMap(Self.ownAddress))
        if let oldName, oldName != newName { remove(place, from: oldName) }
        if let newName {
            if oldName != newName { add(place, to: newName) }
            touchInstances(newName, on: place.node)
        }
        forgetIfEmpty(place.node)
    }

    /// - Parameter check: nil when the row is gone.
    mutating func setCheck(_ place: Place, _ check: Check?) {
        let old = hosts[place.node]?.checks[place.id]
        guard old?.cells != check?.cells || old?.serviceID != check?.serviceID else { return }
        index += 1
        checksIndex = index
        changed.insert(.checks)
        hosts[place.node, default: Host()].checks[place.id] = check
        if let old, old.serviceID != check?.serviceID {
            hosts[place.node]?.checksOfServices[old.serviceID]?.removeAll { $0 == place.id }
            if hosts[place.node]?.checksOfServices[old.serviceID]?.isEmpty == true {
                hosts[place.node]?.checksOfServices[old.serviceID] = nil
            }
            touchHealth(of: old.serviceID, on: place.node)
        }
        if let check {
            if old?.serviceID != check.serviceID {
                hosts[place.node]?.checksOfServices[check.serviceID, default: []].insertInOrder(place.id)
            }
            touchHealth(of: check.serviceID, on: place.node)
        }
        forgetIfEmpty(place.node)
    }

    /// Takes all members in place of those that were known.
    mutating func setMembers(_ members: [String: ServiceNode.MemberFacts]) {
        for (name, host) in hosts where host.member != nil && members[name] == nil { setNode(name) { $0.member = nil } }
        for (name, member) in members { setNode(name) { $0.member = member } }
    }

    /// Takes all rows of `consul_nodes` in place of those that were known.
    mutating func setRecords(_ records: [String: NodeRecord]) {
        for (name, host) in hosts where host.record != nil && records[name] == nil { setNode(name) { $0.record = nil } }
        for (name, record) in records { setNode(name) { $0.record = record } }
    }

    private mutating func setNode(_ name: String, _ change: (inout Host) -> Void) {
        let old = hosts[name]
        change(&hosts[name, default: Host()])
        guard let new = hosts[name], old?.member != new.member || old?.record != new.record else { return forgetIfEmpty(name) }
        index += 1
        // How near it is changes all the time, and is no news.
        let isNews = old?.record != new.record || Self.isNews(old?.member, new.member)
        if isNews {
            hostAddresses = nil
            nodesIndex = index
            hosts[name]?.index = index
            changed.insert(.nodes)
            changed.insert(.node(name))
            // What says that a host is dead is a check.
            checksIndex = index
            changed.insert(.checks)
        }
        touchHealth(of: "", on: name, isNews: isNews)
        forgetIfEmpty(name)
    }

    private static func isNews(_ old: ServiceNode.MemberFacts?, _ new: ServiceNode.MemberFacts?) -> Bool {
        guard var old, let new else { return old != nil || new != nil }
        old.distance = new.distance
        return old != new
    }

    /// From now on a host that no member advertises is one that is not there.
    mutating func membersAreKnown() {
        guard !knowsMembers else { return }
        knowsMembers = true
        index += 1
        for (name, host) in hosts where !host.isNode { touchHealth(of: "", on: name) }
    }

    private mutating func forgetIfEmpty(_ name: String) {
        let key = name.lowercased()
        if hosts[name]?.isEmpty == false {
            if folded[key] == nil { folded[key] = name }
        } else {
            hosts[name] = nil
            if folded[key] == name { folded[key] = hosts.keys.filter { $0.lowercased() == key }.min() }
        }
    }

    // MARK: What moves

    private static func serviceKey(_ cells: Cells) -> String {
        var reader = ByteReader(cells)
        return ((try? ValueCodec.read(from: &reader)) ?? .null).name.lowercased()
    }

    private static func ownAddress(_ cells: Cells) -> Address? {
        var reader = ByteReader(cells)
        for _ in 0..<4 { _ = try? ValueCodec.read(from: &reader) }
        guard case .ip(let address) = ServiceAddress(((try? ValueCodec.read(from: &reader)) ?? .null).name) else { return nil }
        return address
    }

    private mutating func setOwnAddress(of place: Place, _ old: Address?, _ new: Address?) {
        guard old != new else { return }
        if let old {
            ownAddresses[old]?.removeAll { $0 == place }
            if ownAddresses[old]?.isEmpty == true { ownAddresses[old] = nil }
        }
        if let new { ownAddresses[new, default: []].insertInOrder(place) }
    }

    private mutating func add(_ place: Place, to service: String) {
        services[service, default: Service(instancesIndex: index, healthIndex: index)].places.insertInOrder(place)
    }

    private mutating func remove(_ place: Place, from service: String) {
        services[service]?.places.removeAll { $0 == place }
        touchInstances(service, on: place.node)
        guard services[service]?.places.isEmpty == true else { return }
        if services[service]?.view != nil { viewCount -= 1 }
        services[service] = nil
        extinctionIndex = index
    }

    private mutating func touchInstances(_ service: String, on host: String) {
        services[service]?.instancesIndex = index
        services[service]?.tags = nil
        changed.insert(.instances(service))
        touchHealth(service, on: host)
    }

    private mutating func touchHealth(_ service: String, on host: String, isNews: Bool = true) {
        if services[service]?.view != nil { services[service]?.changedHosts.insert(host) }
        guard isNews else { return }
        services[service]?.healthIndex = index
        changed.insert(.health(service))
    }

    /// - Parameter id: of a service; empty: all of the host.
    private mutating func touchHealth(of id: String, on name: String, isNews: Bool = true) {
        guard let host = hosts[name] else { return }
        if id.isEmpty {
            for service in Set(host.services.values.map(Self.serviceKey)) { touchHealth(service, on: name, isNews: isNews) }
        } else if let cells = host.services[id] {
            touchHealth(Self.serviceKey(cells), on: name, isNews: isNews)
        }
    }

    // MARK: Answers

    func index(of topic: CatalogueTopic) -> UInt64 {
        switch topic {
        case .health(let name): services[name]?.healthIndex ?? extinctionIndex
        case .instances(let name): services[name]?.instancesIndex ?? extinctionIndex
        case .services: servicesIndex
        case .nodes: nodesIndex
        case .node(let name): hosts[name]?.index ?? max(servicesIndex, nodesIndex)
        case .checks: checksIndex
        case .nothing: 1
        }
    }

    /// - Parameter name: in lower case.
    mutating func view(of name: String) -> ServiceView? {
        guard let service = services[name] else { return nil }
        if let view = service.view, service.changedHosts.isEmpty { return view }
        let instances = instances(of: service)
        let view = ServiceView(name: instances.first?.service.name ?? name, instances: instances)
        if service.view == nil {
            if viewCount >= Self.viewLimit {
                for key in services.keys { services[key]?.view = nil }
                viewCount = 0
            }
            viewCount += 1
        }
        services[name]?.view = view
        services[name]?.changedHosts = []
        return view
    }

    /// Reads those on hosts where something changed: of the others the last view is still true.
    private func instances(of service: Service) -> [ServiceView.Instance] {
        let known = service.view?.instances ?? []
        var next = 0
        return service.places.compactMap { place in
            // Both lists are in the order of their places.
            while next < known.count, (known[next].service.node, known[next].service.id) < (place.node, place.id) { next += 1 }
            if next < known.count, known[next].service.id == place.id, known[next].service.node == place.node,
                !service.changedHosts.contains(place.node)
            {
                return known[next]
            }
            return instance(place).map { ServiceView.Instance($0, on: node(place.node), checks(of: $0)) }
        }
    }

    /// The name of a service as its first instance writes it, and the tags of all.
    func summary(of service: Service) -> (name: String, tags: [String])? {
        var (name, tags, known) = (nil as String?, [] as [String], Set<String>())
        for place in service.places {
            guard let cells = hosts[place.node]?.services[place.id] else { continue }
            var reader = ByteReader(cells)
            let title = (try? ValueCodec.read(from: &reader)) ?? .null
            name = name ?? title.name
            for tag in Self.tags((try? ValueCodec.read(from: &reader)) ?? .null) where known.insert(tag).inserted { tags.append(tag) }
        }
        return name.map { ($0, tags) }
    }

    /// Keeps the tags of a service, unless it changed since they were found.
    mutating func keep(_ tags: [String], of name: String, asOf index: UInt64) {
        if services[name]?.instancesIndex == index { services[name]?.tags = tags }
    }

    private static func tags(_ column: Value) -> [String] {
        // Most have none.
        let json = column.bytes
        return json.count <= 2 ? [] : ((try? JSONValue(json: json))?.array ?? []).compactMap(\.string)
    }

    /// The host that has an address, or else the first service that has it for its own.
    mutating func owner(of address: Address) -> ServiceCatalogue.AddressOwner? {
        if hostAddresses == nil {
            var found: [Address: String] = [:]
            for name in hosts.keys.sorted(by: >) where hosts[name]?.isNode == true {
                if case .ip(let address) = ServiceAddress(node(name).address) { found[address] = name }
            }
            hostAddresses = found
        }
        if let name = hostAddresses?[address] { return .node(name) }
        return ownAddresses[address]?.first.flatMap(instance).map { .service($0.name) }
    }

    func instance(_ place: Place) -> ServiceInstance? {
        guard let cells = hosts[place.node]?.services[place.id] else { return nil }
        var reader = ByteReader(cells)
        func next() -> Value { (try? ValueCodec.read(from: &reader)) ?? .null }
        let (name, tags, meta, port, address) = (next(), next(), next(), next(), next())
        return ServiceInstance(
            node: place.node, id: place.id, name: name.name, tags: Self.tags(tags), meta: MetaEntry.list(json: meta.bytes),
            port: port.number, address: address.name)
    }

    /// The name by which a host is known that somebody spells in another case.
    func hostName(_ name: String) -> String? { hosts[name] != nil ? name : folded[name.lowercased()] }

    func node(_ name: String) -> ServiceNode {
        let host = hosts[name]
        let address = host?.record?.address ?? ""
        return ServiceNode(
            name: name, address: address.isEmpty ? host?.member?.address.host ?? "" : address, meta: host?.record?.meta ?? [],
            member: host?.member)
    }

    /// The checks that count for a service: its own, and those of its host.
    private func checks(of service: ServiceInstance) -> [HealthCheck] {
        var checks = checks(on: service.node, of: service.id, tags: service.tags)
        if !service.id.isEmpty { checks += self.checks(on: service.node, of: "", tags: []) }
        if let presence = presence(of: service.node) { checks.append(presence) }
        return checks.count < 2 ? checks : checks.sorted { $0.id < $1.id }
    }

    func checks(on name: String, of serviceID: String) -> [HealthCheck] {
        checks(on: name, of: serviceID, tags: serviceID.isEmpty ? [] : instance(Place(node: name, id: serviceID))?.tags ?? [])
    }

    private func checks(on name: String, of serviceID: String, tags: [String]) -> [HealthCheck] {
        hosts[name]?.checksOfServices[serviceID]?.compactMap { check($0, on: name, tags) } ?? []
    }

    private func check(_ id: String, on name: String, _ tags: [String]) -> HealthCheck? {
        guard let check = hosts[name]?.checks[id] else { return nil }
        var reader = ByteReader(check.cells)
        func next() -> String { ((try? ValueCodec.read(from: &reader)) ?? .null).name }
        let (service, title, status, output) = (next(), next(), next(), next())
        return HealthCheck(
            node: name, id: id, serviceID: check.serviceID, serviceName: service, serviceTags: tags, name: title, status: status,
            output: output)
    }

    /// What the cluster itself says of a host, in the words that Consul has for it; nil where a host is none of its members.
    func presence(of name: String) -> HealthCheck? {
        let host = hosts[name]
        guard host?.member != nil || (host?.record == nil && knowsMembers) else { return nil }
        let output =
            switch host?.member {
            case nil: "No member of the cluster has this host name"
            case let member? where member.isPresent: "Agent alive and reachable"
            case let member? where member.hasLeft: "Agent has left the cluster"
            default: "Agent not live or unreachable"
            }
        return HealthCheck(
            node: name, id: "serfHealth", name: "Serf Health Status", status: host?.member?.isPresent == true ? "passing" : "critical",
            output: output)
    }
}

extension Array where Element: Comparable {
    /// Puts an element where it belongs, unless it is there.
    fileprivate mutating func insertInOrder(_ element: Element) {
        if let last, last < element { return append(element) }
        var (low, high) = (0, count)
        while low < high {
            let middle = (low + high) / 2
            if self[middle] < element { low = middle + 1 } else { high = middle }
        }
        if low == count || self[low] != element { insert(element, at: low) }
    }
}

extension Value {
    /// What a text column should hold.
    var name: String {
        switch self {
        case .text(let bytes), .blob(let bytes): String(decoding: bytes, as: UTF8.self)
        case .integer(let number): "\(number)"
        case .real(let number): "\(number)"
        case .null: ""
        }
    }

    var bytes: [UInt8] { if case .text(let bytes) = self { bytes } else { [] } }
    var number: Int64 { if case .integer(let number) = self { number } else { 0 } }
}
