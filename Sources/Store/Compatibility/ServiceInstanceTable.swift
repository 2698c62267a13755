import PatinaCore

/// The virtual table `__patina_services`. Its rows come from the catalog that also answers DNS, so that both judge health in the same way.
final class ServiceInstanceTable: VirtualTable {
    let name = ServiceInstanceSchema.name
    let columns = ServiceInstanceSchema.definitions
    let searchable = [SearchableColumn(index: ServiceInstanceSchema.serviceColumn)]
    private let notes: LedgerNotes
    private let mayWait: Bool

    /// - Parameter mayWait: see `ServiceInstanceSource`.
    init(_ notes: LedgerNotes, mayWait: Bool) {
        self.notes = notes
        self.mayWait = mayWait
    }

    func makeRows() -> any VirtualTableCursor { ServiceInstanceCursor(notes.services, mayWait: mayWait) }
}

private final class ServiceInstanceCursor: VirtualTableCursor {
    private let source: (any ServiceInstanceSource)?
    private let mayWait: Bool
    private var rows: ArraySlice<[Value]> = []
    /// The last search, which the inner loop of a join repeats for every outer row.
    private var last: (service: String?, rows: [[Value]])?

    init(_ source: (any ServiceInstanceSource)?, mayWait: Bool) {
        self.source = source
        self.mayWait = mayWait
    }

    func search(_ terms: [SearchTerm]) throws(StoreError) {
        guard let source else { throw .rowsUnavailable("\(ServiceInstanceSchema.name) is available only in a running agent") }
        var service: String?
        if case .text(let bytes)? = terms.value(of: ServiceInstanceSchema.serviceColumn) {
            service = String(decoding: bytes, as: UTF8.self)
        }
        if let last, last.service == service {
            rows = last.rows[...]
            return
        }
        let found = try source.rows(of: service, mayWait: mayWait)
        (rows, last) = (found[...], (service, found))
    }

    func next() throws(StoreError) -> [Value]? { rows.popFirst() }
}
