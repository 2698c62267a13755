import PatinaCore
import PatinaJSON

/// The in-memory index of all services, checks and hosts. It records which topics each change affects, for blocking queries.
///
/// Rows are stored as bytes and decoded on demand, because most services are never queried.
struct CatalogueState {
    /// A row's non-key values, encoded with `ValueCodec`.
    typealias Cells = [UInt8]

    struct ServiceRow {
        var cells: Cells
        var updatedAt: Int64
        var source: RowSource
        var details: RecordDetails?
        var indexes = RecordIndexes()
    }

    struct Check {
        var serviceID: String
        var cells: Cells
        var updatedAt: Int64 = 0
        var source = RowSource.other
        var details: RecordDetails?
        var indexes = RecordIndexes()
    }

    /// Everything recorded under one host name.
    struct Host {
        var services: NameTable<ServiceRow> = [:]
        var checks: NameTable<Check> = [:]
        /// Sorted check IDs by service ID. Host-level checks are under the empty ID.
        var checksOfServices: NameTable<[Bytewise<String>]> = [:]
        var member: ServiceNode.MemberFacts?
        /// The host's row in `consul_nodes`.
        var record: NodeRecord?
        /// The indexes of the host itself, and of its `serfHealth` check.
        var indexes: RecordIndexes?
        var presenceIndexes: RecordIndexes?

        var isEmpty: Bool { services.isEmpty && checks.isEmpty && member == nil && record == nil }
        var isNode: Bool { member.map { $0.standing != .gone } ?? (record != nil) }
    }

    struct NodeRecord: Hashable {
        @Bytewise var address: String
        var meta: [MetaEntry]
        var details: RecordDetails?
    }

    struct Place: Hashable, Comparable {
        @Bytewise var node: String
        @Bytewise var id: String

        static func < (left: Place, right: Place) -> Bool { (left._node, left._id) < (right._node, right._id) }
    }

    struct Service {
        /// In ascending order.
        var places: [Place] = []
        /// The view and the tags of all instances are computed on demand.
        var view: ServiceView?
        var tags: [String]?
        /// Hosts that have changed since the view was computed.
        var changedHosts: BytewiseSet = []
    }

    private(set) var hosts: NameTable<Host> = [:]
    var withheld: NameTable<WithheldRows> = [:]
    /// The host names with an `AgentClaim`.
    private(set) var claims: BytewiseSet = []
    /// All rows of `consul_details`, including those that belong to no record.
    var details: [RecordDetails.Key: RecordDetails] = [:]
    /// Keyed by lower-case name.
    private(set) var services: NameTable<Service> = [:]
    /// The sorted checks of services, keyed by the lower-case service name in their rows.
    private(set) var namedChecks: NameTable<[Place]> = [:]
    /// Maps lower-case host names to their actual spelling.
    private var folded: NameTable<String> = [:]
    /// Sorted instances that have their own address, keyed by that address.
    private var ownAddresses: [Address: [Place]] = [:]
    /// Hosts by address, computed on demand.
    private var hostAddresses: [Address: String]?
    private var viewCount = 0
    /// The hosts whose standing has a doubt.
    private var doubted: BytewiseSet = []
    /// The index of the latest change.
    private(set) var index: UInt64
    private var topics: TopicIndexes
    /// While this is false, a host without a member may simply not have been discovered yet.
    private(set) var knowsMembers = false
    /// Until then, instances that need such a host's address are not served.
    var awaitsMembers = false

    /// The maximum number of cached views.
    static let viewLimit = 8_192

    init(index: UInt64) {
        self.index = index
        topics = TopicIndexes(index: index)
    }

    /// The topics that have changed since the last call.
    mutating func takeChanged() -> Set<CatalogueTopic> {
        // The checks of a doubted host depend on the health of other hosts' instances.
        if !doubted.isEmpty, topics.hasChangedHealth { for name in doubted.sorted() { touchChecks(on: name) } }
        return topics.takeChanged()
    }

    mutating func queriesChanged() { topics.touch(.queries, at: topics[.queries] + 1) }

    // MARK: Rows

    /// - Parameter cells: nil when the row is gone.
    mutating func setService(_ place: Place, _ cells: Cells?, updatedAt: Int64 = 0, source: RowSource = .other) {
        let row = hosts[place.node]?.services[place.id]
        let (old, attached) = (row?.cells, cells == nil ? nil : attachedDetails(of: .service, at: place, [.integer(updatedAt)]))
        guard old != cells || row?.details != attached else {
            hosts[place.node]?.services[place.id]?.updatedAt = updatedAt
            hosts[place.node]?.services[place.id]?.source = source
            return
        }
        index += 1
        touch(.services)
        touch(.node(place.node.lowercased()))
        // Checks are listed with the tags of their service.
        if !place.id.isEmpty, old.map({ Self.cell(1, of: $0) }) != cells.map({ Self.cell(1, of: $0) }) {
            touchChecks(hosts[place.node]?.checksOfServices[place.id]?.map(\.wrappedValue) ?? [], on: place.node)
        }
        let oldName = old.map(Self.serviceKey)
        let newName = cells.map(Self.serviceKey)
        hosts[place.node, default: Host()].services[place.id] = cells.map { [index] in
            ServiceRow(
                cells: $0, updatedAt: updatedAt, source: source, details: attached,
                indexes: RecordIndexes(changing: row?.indexes, at: index))
        }
        setOwnAddress(of: place, old.flatMap(Self.ownAddress), cells.flatMap(Self.ownAddress))
        if let oldName, oldName !== newName { remove(place, from: oldName) }
        if let newName {
            if oldName !== newName { add(place, to: newName) }
            touchInstances(newName, on: place.node)
        }
        forgetIfEmpty(place.node)
    }

    /// - Parameter check: nil when the row is gone.
    mutating func setCheck(_ place: Place, _ check: Check?) {
        let old = hosts[place.node]?.checks[place.id]
        var check = check
        if let new = check {
            check?.details = attachedDetails(of: .check, at: place, [.integer(new.updatedAt), .string(Self.cell(1, of: new.cells).name)])
        }
        guard old?.cells != check?.cells || old?.serviceID !== check?.serviceID || old?.details != check?.details else {
            guard let check else { return }
            hosts[place.node]?.checks[place.id]?.updatedAt = check.updatedAt
            hosts[place.node]?.checks[place.id]?.source = check.source
            return
        }
        index += 1
        check?.indexes = RecordIndexes(changing: old?.indexes, at: index)
        touchChecks(on: place.node)
        setServiceName(ofCheck: place, old.map { Self.serviceKey($0.cells) }, check.map { Self.serviceKey($0.cells) })
        hosts[place.node, default: Host()].checks[place.id] = check
        if let old, old.serviceID !== check?.serviceID {
            hosts[place.node]?.checksOfServices[old.serviceID]?.removeAll { $0 == Bytewise(place.id) }
            if hosts[place.node]?.checksOfServices[old.serviceID]?.isEmpty == true {
                hosts[place.node]?.checksOfServices[old.serviceID] = nil
            }
            touchHealth(of: old.serviceID, on: place.node)
        }
        if let check {
            if old?.serviceID !== check.serviceID {
                hosts[place.node]?.checksOfServices[check.serviceID, default: []].insertInOrder(Bytewise(place.id))
            }
            touchHealth(of: check.serviceID, on: place.node)
        }
        forgetIfEmpty(place.node)
    }

    /// Replaces all known members.
    mutating func setMembers(_ members: NameTable<ServiceNode.MemberFacts>) {
        // The order decides the indexes.
        let gone = hosts.filter { $1.member != nil && members[$0] == nil }
        let changed = members.filter { hosts[$0]?.member != $1 }
        for name in BytewiseSet(gone.map(\.key)).sorted() + BytewiseSet(changed.map(\.key)).sorted() {
            setNode(name) { $0.member = members[name] }
        }
    }

    /// - Parameter record: the host's row of `consul_nodes`; nil when it is gone.
    mutating func setRecord(_ name: String, _ record: NodeRecord?) {
        guard let record else { return setNode(name) { $0.record = nil } }
        let attached = attachedDetails(of: .node, at: Place(node: name, id: ""), [.string(record.address)])
        setNode(name) { $0.record = NodeRecord(address: record.address, meta: record.meta, details: attached) }
    }

    mutating func setClaim(_ name: String, _ isClaimed: Bool) {
        guard claims.contains(name) != isClaimed else { return }
        if isClaimed { claims.insert(name) } else { claims.remove(name) }
        guard !knowsMembers else { return }
        // See `ServiceNode.awaitsAgent`.
        index += 1
        touchHealth(of: "", on: name)
    }

    private mutating func setNode(_ name: String, _ change: (inout Host) -> Void) {
        let old = hosts[name]
        change(&hosts[name, default: Host()])
        guard let new = hosts[name], old?.member != new.member || old?.record != new.record else { return forgetIfEmpty(name) }
        index += 1
        if new.member?.standing.isInDoubt == true { doubted.insert(name) } else { doubted.remove(name) }
        let unstored = [old?.member?.unstored, new.member?.unstored].map { $0 ?? [:] }
        if unstored[0] != unstored[1] { touchChecks(unstored.flatMap(\.keys), on: name) }
        if old?.member?.failures ?? [] != new.member?.failures ?? [] { touchChecks(new.checks.keys, on: name) }
        // Round-trip times change constantly and should not wake blocking queries.
        let isChange = old?.record != new.record || Self.isChange(old?.member, new.member)
        if isChange {
            if old?.record != new.record || old?.member?.isSameNode(as: new.member) != true && old?.member != new.member {
                hosts[name]?.indexes = RecordIndexes(changing: old?.indexes, at: index)
                // The lists of instances include the host's address.
                for service in BytewiseSet(new.services.values.map { Self.serviceKey($0.cells) }).sorted() {
                    touchInstances(service, on: name)
                }
                // Services and checks can be selected by their host's metadata.
                touch(.services)
                touchChecks(new.checks.keys, on: name)
            }
            if Self.isChange(old?.member, new.member) {
                hosts[name]?.presenceIndexes = RecordIndexes(changing: old?.presenceIndexes, at: index)
            }
            hostAddresses = nil
            touch(.nodes)
            touch(.node(name.lowercased()))
            // A host's liveness is reported as a check.
            touchChecks(on: name)
        }
        touchHealth(of: "", on: name, isChange: isChange)
        forgetIfEmpty(name)
    }

    private static func isChange(_ old: ServiceNode.MemberFacts?, _ new: ServiceNode.MemberFacts?) -> Bool {
        guard var old, let new else { return old != nil || new != nil }
        old.distance = new.distance
        return old != new
    }

    /// From now on, a host that no member advertises counts as absent.
    mutating func membersAreKnown() {
        guard !knowsMembers else { return }
        knowsMembers = true
        index += 1
        // unordered: all get the same index.
        for (name, host) in hosts where !host.isNode || host.member == nil && claims.contains(name) {
            touchHealth(of: "", on: name)
            touchChecks(on: name)
        }
    }

    private mutating func forgetIfEmpty(_ name: String) {
        let key = name.lowercased()
        if hosts[name]?.isEmpty == false {
            if folded[key] == nil { folded[key] = name }
        } else {
            hosts[name] = nil
            if folded[key] === name { folded[key] = hosts.keys.filter { $0.lowercased() === key }.min { Bytewise($0) < Bytewise($1) } }
            if folded[key] == nil { for topic in [CatalogueTopic.node(key), .nodeChecks(key)] { topics.retire(topic, at: index) } }
        }
    }

    // MARK: Index updates

    private static func cell(_ position: Int, of cells: Cells) -> Value {
        var reader = ByteReader(cells)
        for _ in 0..<position { _ = try? ValueCodec.read(from: &reader) }
        return (try? ValueCodec.read(from: &reader)) ?? .null
    }

    /// The lower-case service name of an instance or a check.
    private static func serviceKey(_ cells: Cells) -> String { cell(0, of: cells).name.lowercased() }

    private static func ownAddress(_ cells: Cells) -> Address? {
        guard case .ip(let address) = ServiceAddress(cell(4, of: cells).name) else { return nil }
        return address
    }

    private mutating func setOwnAddress(of place: Place, _ old: Address?, _ new: Address?) {
        guard old != new else { return }
        if let old {
            ownAddresses[old]?.removeInOrder(place)
            if ownAddresses[old]?.isEmpty == true { ownAddresses[old] = nil }
        }
        if let new { ownAddresses[new, default: []].insertInOrder(place) }
    }

    private mutating func add(_ place: Place, to service: String) {
        services[service, default: Service()].places.insertInOrder(place)
    }

    private mutating func remove(_ place: Place, from service: String) {
        services[service]?.places.removeInOrder(place)
        touchInstances(service, on: place.node)
        guard services[service]?.places.isEmpty == true else { return }
        if services[service]?.view != nil { viewCount -= 1 }
        services[service] = nil
        for topic in [CatalogueTopic.instances(service), .health(service)] { topics.retire(topic, at: index) }
    }

    private mutating func setServiceName(ofCheck place: Place, _ old: String?, _ new: String?) {
        if let new, !new.isEmpty {
            namedChecks[new, default: []].insertInOrder(place)
            touch(.serviceChecks(new))
        }
        guard let old, !old.isEmpty, old !== new else { return }
        namedChecks[old]?.removeInOrder(place)
        touch(.serviceChecks(old))
        guard namedChecks[old]?.isEmpty == true else { return }
        namedChecks[old] = nil
        topics.retire(.serviceChecks(old), at: index)
    }

    private mutating func touch(_ topic: CatalogueTopic) { topics.touch(topic, at: index) }

    private mutating func touchChecks(on host: String) {
        touch(.checks)
        touch(.nodeChecks(host.lowercased()))
    }

    /// For checks that are shown differently although their rows are unchanged.
    private mutating func touchChecks(_ ids: [String], on host: String) {
        guard !ids.isEmpty else { return }
        touchChecks(on: host)
        for id in ids {
            if let name = hosts[host]?.checks[id].map({ Self.serviceKey($0.cells) }), !name.isEmpty { touch(.serviceChecks(name)) }
        }
    }

    private mutating func touchInstances(_ service: String, on host: String) {
        services[service]?.tags = nil
        touch(.instances(service))
        touchHealth(service, on: host)
    }

    private mutating func touchHealth(_ service: String, on host: String, isChange: Bool = true) {
        if services[service]?.view != nil { services[service]?.changedHosts.insert(host) }
        if isChange { touch(.health(service)) }
    }

    /// - Parameter id: a service ID, or empty for all services of the host.
    private mutating func touchHealth(of id: String, on name: String, isChange: Bool = true) {
        guard let host = hosts[name] else { return }
        if id.isEmpty {
            for service in BytewiseSet(host.services.values.map { Self.serviceKey($0.cells) }).sorted() {
                touchHealth(service, on: name, isChange: isChange)
            }
        } else if let cells = host.services[id]?.cells {
            touchHealth(Self.serviceKey(cells), on: name, isChange: isChange)
        }
    }

    // MARK: Answers

    func index(of topic: CatalogueTopic) -> UInt64 { topics[topic] }

    /// - Parameter name: in lower case.
    mutating func view(of name: String) -> ServiceView? {
        guard let service = services[name] else { return nil }
        if let view = service.view, service.changedHosts.isEmpty { return view }
        let instances = instances(of: service)
        let view = ServiceView(name: instances.first?.service.name ?? name, instances: instances)
        if service.view == nil {
            if viewCount >= Self.viewLimit {
                // unordered: all are dropped.
                for key in services.keys { services[key]?.view = nil }
                viewCount = 0
            }
            viewCount += 1
        }
        services[name]?.view = view
        services[name]?.changedHosts = []
        return view
    }

    /// Decodes only the instances on changed hosts, and reuses the previous view for the rest.
    private func instances(of service: Service) -> [ServiceView.Instance] {
        let known = service.view?.registered ?? []
        var next = 0
        return service.places.compactMap { place in
            // Both lists are sorted by host and ID.
            while next < known.count, Place(node: known[next].service.node, id: known[next].service.id) < place { next += 1 }
            if next < known.count, known[next].service.id === place.id, known[next].service.node === place.node,
                !service.changedHosts.contains(place.node)
            {
                return known[next]
            }
            return instance(place).map { ServiceView.Instance($0, on: node(place.node), checks(of: $0)) }
        }
    }

    /// The service's name as its first instance spells it, and the tags of all instances.
    func summary(of service: Service) -> (name: String, tags: [String])? {
        var (name, tags, known) = (nil as String?, [] as [String], BytewiseSet())
        for place in service.places {
            guard let cells = hosts[place.node]?.services[place.id]?.cells else { continue }
            var reader = ByteReader(cells)
            let title = (try? ValueCodec.read(from: &reader)) ?? .null
            name = name ?? title.name
            for tag in Self.tags((try? ValueCodec.read(from: &reader)) ?? .null) where known.insert(tag).inserted { tags.append(tag) }
        }
        return name.map { ($0, tags) }
    }

    /// Caches a service's tags, unless the service has changed since they were computed.
    mutating func keep(_ tags: [String], of name: String, asOf index: UInt64) {
        if topics[.instances(name)] == index { services[name]?.tags = tags }
    }

    static func tags(_ column: Value) -> [String] {
        // Most instances have no tags.
        let json = column.bytes
        return json.count <= 2 ? [] : ((try? JSONValue(json: json))?.array ?? []).compactMap(\.string)
    }

    /// The host with this address, or else the first service that has it as its own address.
    mutating func owner(of address: Address) -> ServiceCatalogue.AddressOwner? {
        if hostAddresses == nil {
            var found: [Address: String] = [:]
            for name in hosts.sortedKeys.reversed() where hosts[name]?.isNode == true {
                if case .ip(let address) = ServiceAddress(node(name).address) { found[address] = name }
            }
            hostAddresses = found
        }
        if let name = hostAddresses?[address] { return .node(name) }
        return ownAddresses[address]?.first.flatMap(instance).map { .service($0.name) }
    }

    /// Resolves a host name case-insensitively.
    func hostName(_ name: String) -> String? { hosts[name] != nil ? name : folded[name.lowercased()] }

    func node(_ name: String) -> ServiceNode {
        let host = hosts[name]
        let address = host?.record?.address ?? ""
        var node = ServiceNode(
            name: name, address: address.isEmpty ? host?.member?.address.host ?? "" : address,
            meta: ServiceNode.meta(host?.record?.meta ?? [], region: host?.member?.region), member: host?.member
        ).with(host?.record?.details, host?.indexes)
        node.isAwaited = awaitsMembers && !knowsMembers && host?.isNode != true
        node.awaitsAgent = awaitsMembers && !knowsMembers && host?.member == nil && host?.record != nil && claims.contains(name)
        return node
    }
}
