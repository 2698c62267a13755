import PatinaCore
import PatinaHost

/// The net effect of whole commits on the catalog's tables, which `CatalogueState` applies in one step. A nil value is a deleted row.
struct CatalogueUpdate: Sendable {
    typealias Place = CatalogueState.Place

    var services: [Place: CatalogueState.ServiceRow?] = [:]
    var checks: [Place: CatalogueState.Check?] = [:]
    var records: NameTable<CatalogueState.NodeRecord?> = [:]
    var details: [RecordDetails.Key: RecordDetails?] = [:]
    /// Whether a host name has an `AgentClaim`.
    var claims: NameTable<Bool> = [:]
    /// The update has all rows of the tables above, so any other row is deleted.
    var isComplete = false
    /// All members, or nil if they are unchanged.
    var members: NameTable<ServiceNode.MemberFacts>?
    /// From now on, a host that no member advertises counts as absent.
    var knowsMembers = false

    var count: Int { services.count + checks.count + records.count + details.count + claims.count }

    /// - Parameter row: the table's `columns`.
    mutating func set(_ row: [Value], of table: CatalogueTable, exists: Bool = true) {
        switch table {
        case .nodes:
            records.updateValue(exists ? .init(address: row[1].name, meta: MetaEntry.list(json: row[2].bytes)) : nil, forKey: row[0].name)
        case .checks:
            let check = CatalogueState.Check(
                serviceID: Self.serviceID(ofCheck: row), cells: CatalogueTable.cells(row[3..<7]), updatedAt: row[7].number,
                source: RowSource(row[8]))
            checks.updateValue(exists ? check : nil, forKey: CatalogueTable.place(row))
        case .services:
            let service = CatalogueState.ServiceRow(
                cells: CatalogueTable.cells(row[2..<7]), updatedAt: row[7].number, source: RowSource(row[8]))
            services.updateValue(exists ? service : nil, forKey: CatalogueTable.place(row))
        }
    }

    /// A result that overtakes the insert of its check creates a row with only the changed columns. Without a service, it would apply to
    /// the whole host. Only a default ID tells such a row from a host's check that someone has inserted with SQL.
    private static func serviceID(ofCheck row: [Value]) -> String {
        let (prefix, service) = ("service:".utf8, row[2].name)
        guard service.isEmpty, row[8] == .null, row[4].name.isEmpty, row[1].bytes.starts(with: prefix) else { return service }
        return String(decoding: row[1].bytes.dropFirst(prefix.count), as: UTF8.self)
    }

    /// - Parameter row: the `RecordDetails.columns` of `consul_details`.
    mutating func setDetails(_ row: [Value], exists: Bool = true) {
        if row[1] == .text(AgentClaim.kind) { claims[row[0].name] = exists }
        if let key = RecordDetails.Key(row) { details.updateValue(exists ? RecordDetails(row[3], of: key.kind) : nil, forKey: key) }
    }

    /// If several members share a name, the live one with the lowest actor ID is preferred, or else the one that departed last.
    mutating func setMembers(_ hosts: some Sequence<ServiceHost>) {
        func precedes(_ left: ServiceHost, _ right: ServiceHost) -> Bool {
            guard left.state.isPresent == right.state.isPresent else { return left.state.isPresent }
            return left.state.isPresent || left.since == right.since ? left.record.actor < right.record.actor : left.since > right.since
        }
        let named = NameTable(hosts.compactMap { host in host.name.map { ($0, host) } }) { precedes($0, $1) ? $0 : $1 }
        members = named.mapValues { host in
            var facts = ServiceNode.MemberFacts(
                actor: host.record.actor, address: host.record.address, region: host.region, isPresent: host.state.isPresent,
                hasLeft: host.state == .left, distance: host.roundTripClass.map(Int64.init))
            (facts.standing, facts.unstored, facts.failures) = (host.standing, host.unstored, host.failures)
            return facts
        }
    }

    /// Adds the rows of later commits.
    mutating func append(_ later: CatalogueUpdate) {
        services.merge(later.services) { $1 }
        checks.merge(later.checks) { $1 }
        records.merge(later.records) { $1 }
        details.merge(later.details) { $1 }
        claims.merge(later.claims) { $1 }
    }
}

/// Who wrote a service or check, according to its column `source`.
enum RowSource: Sendable {
    /// An agent, for itself or for `catalog/register`.
    case patina
    /// The sync from a Consul agent, or SQL that names no source.
    case unnamed
    case other

    /// Under a name with an `AgentClaim`, these rows are the agent's.
    var mayBeAgent: Bool { self != .other }

    init(_ column: Value) { self = column == .null ? .unnamed : column == .text("patina") ? .patina : .other }
}
