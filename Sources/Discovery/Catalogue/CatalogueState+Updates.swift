import PatinaCore

/// Applies updates, and withholds the rows of hosts that have left the cluster or were forgotten.
extension CatalogueState {
    /// Rows that no answer includes. They are kept, because their host may return.
    struct WithheldRows {
        var services: NameTable<ServiceRow> = [:]
        var checks: NameTable<Check> = [:]
    }

    /// Which rows of a host are withheld.
    private enum Withholding {
        case nothing
        /// The host is neither a member nor external.
        case registered
        /// The host's agent is no longer a member.
        case claimed
        /// The host has left the cluster.
        case everything

        func covers(_ source: RowSource) -> Bool {
            switch self {
            case .nothing: false
            case .registered: source == .patina
            case .claimed: source.mayBeAgent
            case .everything: true
            }
        }
    }

    private func withholding(on name: String) -> Withholding {
        if let member = hosts[name]?.member { return member.standing == .gone ? .everything : .nothing }
        guard knowsMembers else { return .nothing }
        if claims.contains(name) { return .claimed }
        return hosts[name]?.record == nil ? .registered : .nothing
    }

    /// About how many rows `apply` will change.
    func cost(of update: CatalogueUpdate) -> Int {
        guard let members = update.members else { return update.count }
        // unordered: a sum.
        return namesWithRows.reduce(update.count) { sum, name in
            guard hosts[name]?.member.map({ $0.standing == .gone }) != members[name].map({ $0.standing == .gone }) else { return sum }
            return sum + (hosts[name]?.services.count ?? 0) + (withheld[name]?.services.count ?? 0)
        }
    }

    private var namesWithRows: [String] { hosts.keys + withheld.keys.filter { hosts[$0] == nil } }

    mutating func apply(_ update: CatalogueUpdate) {
        var update = update
        let concernsHosts =
            update.isComplete || update.members != nil || update.knowsMembers || !update.records.isEmpty || !update.claims.isEmpty
        // unordered: the rows that are added for these hosts are sorted below.
        let before = concernsHosts ? namesWithRows.map { (name: $0, withholding: withholding(on: $0)) } : []
        if update.isComplete {
            for name in claims.sorted() { update.claims.addIfAbsent(false, for: name) }
            for key in details.keys { update.details.addIfAbsent(nil, for: key) }
            for (name, host) in hosts where host.record != nil { update.records.addIfAbsent(nil, for: name) }
        }
        // The order decides the indexes.
        func rank(_ key: RecordDetails.Key) -> (Place, String) { (Place(node: key.node, id: key.id), key.kind.rawValue) }
        for (key, new) in update.details.sorted(by: { rank($0.key) < rank($1.key) }) { setDetails(key, new) }
        for (name, isClaimed) in update.claims.sortedEntries { setClaim(name, isClaimed) }
        for (name, record) in update.records.sortedEntries { setRecord(name, record) }
        if let members = update.members { setMembers(members) }
        if update.knowsMembers { membersAreKnown() }
        for (name, old) in before where update.isComplete || withholding(on: name) != old { addRows(of: name, to: &update) }
        for name in BytewiseSet(update.services.keys.lazy.map(\.node)).sorted() { addDependentChecks(of: name, to: &update) }
        // In ascending order, most rows are appended to their lists.
        for (place, row) in update.services.sorted(by: { $0.key < $1.key }) {
            let isWithheld = row.map { withholding(on: place.node).covers($0.source) } ?? false
            withhold(on: place.node, isWithheld) { $0.services[place.id] = isWithheld ? row : nil }
            setService(place, isWithheld ? nil : row?.cells, updatedAt: row?.updatedAt ?? 0, source: row?.source ?? .other)
        }
        for (place, row) in update.checks.sorted(by: { $0.key < $1.key }) {
            let isWithheld = row.map { withholds($0, on: place.node) } ?? false
            withhold(on: place.node, isWithheld) { $0.checks[place.id] = isWithheld ? row : nil }
            setCheck(place, isWithheld ? nil : row)
        }
    }

    /// A check stays while a service that it applies to is served, which would otherwise look healthy.
    private func withholds(_ check: Check, on name: String) -> Bool {
        guard withholding(on: name).covers(check.source) else { return false }
        return check.serviceID.isEmpty ? hosts[name]?.services.isEmpty != false : hosts[name]?.services[check.serviceID] == nil
    }

    /// Adds the checks of a host for which the update's services may change the result of `withholds`.
    private func addDependentChecks(of name: String, to update: inout CatalogueUpdate) {
        let rule = withholding(on: name)
        guard rule != .nothing else { return }
        for (id, row) in [hosts[name]?.checks ?? [:], withheld[name]?.checks ?? [:]].joined() where rule.covers(row.source) {
            update.checks.addIfAbsent(row, for: Place(node: name, id: id))
        }
    }

    /// Adds the known rows of a host that the update does not mention: as deleted if it is complete, and otherwise as they are.
    private func addRows(of name: String, to update: inout CatalogueUpdate) {
        let areKept = !update.isComplete
        for (id, row) in [hosts[name]?.services ?? [:], withheld[name]?.services ?? [:]].joined() {
            update.services.addIfAbsent(areKept ? row : nil, for: Place(node: name, id: id))
        }
        for (id, row) in [hosts[name]?.checks ?? [:], withheld[name]?.checks ?? [:]].joined() {
            update.checks.addIfAbsent(areKept ? row : nil, for: Place(node: name, id: id))
        }
    }

    private mutating func withhold(on name: String, _ isAdding: Bool, _ change: (inout WithheldRows) -> Void) {
        guard isAdding || withheld[name] != nil else { return }
        change(&withheld[name, default: WithheldRows()])
        if withheld[name]?.services.isEmpty == true, withheld[name]?.checks.isEmpty == true { withheld[name] = nil }
    }
}

extension Dictionary {
    fileprivate mutating func addIfAbsent(_ value: Value, for key: Key) { if index(forKey: key) == nil { updateValue(value, forKey: key) } }
}
