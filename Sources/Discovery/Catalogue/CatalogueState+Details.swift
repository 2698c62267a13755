import PatinaJSON

/// Attaches the rows of `consul_details` to the hosts, services and checks that they belong to.
extension CatalogueState {
    /// - Parameter new: nil when the row is gone.
    mutating func setDetails(_ key: RecordDetails.Key, _ new: RecordDetails?) {
        details[key] = new
        let place = Place(node: key.node, id: key.id)
        switch key.kind {
        case .service:
            if let row = hosts[key.node]?.services[key.id] { setService(place, row.cells, updatedAt: row.updatedAt, source: row.source) }
        case .check: if let check = hosts[key.node]?.checks[key.id] { setCheck(place, check) }
        case .node: if let record = hosts[key.node]?.record { setRecord(key.node, record) }
        }
    }

    /// The details of a row that has one of these marks.
    func attachedDetails(of kind: RecordDetails.Kind, at place: Place, _ marks: @autoclosure () -> [JSONValue]) -> RecordDetails? {
        guard !details.isEmpty, let found = details[.init(node: place.node, kind: kind, id: place.id)] else { return nil }
        return marks().contains(where: found.belongs) ? found : nil
    }
}
