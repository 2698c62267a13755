import PatinaCore

/// The virtual table `__patina_services`. Its rows come from the catalog that also answers DNS, so that both judge health in the same way.
final class ServiceInstanceTable: VirtualTable {
    let name = ServiceInstanceSchema.name
    let columns = ServiceInstanceSchema.definitions
    let searchable = [
        SearchableColumn(index: ServiceInstanceSchema.serviceColumn),
        SearchableColumn(index: ServiceInstanceSchema.tagColumn, isParameter: true),
    ]
    /// As NULL, the column would make conditions such as `tag != 'old'` find no instance.
    let unsetParameterError: String? = "the column tag needs a condition such as tag = 'blue': for other tests, use json_each(tags)"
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
    private var last: (terms: [Value?], rows: [[Value]])?

    init(_ source: (any ServiceInstanceSource)?, mayWait: Bool) {
        self.source = source
        self.mayWait = mayWait
    }

    func search(_ terms: [SearchTerm]) throws(StoreError) {
        guard let source else { throw .rowsUnavailable("\(ServiceInstanceSchema.name) is available only in a running agent") }
        let (service, tag) = (terms.value(of: ServiceInstanceSchema.serviceColumn), terms.value(of: ServiceInstanceSchema.tagColumn))
        // SQLite leaves every condition on a parameter to the cursor.
        guard terms.allSatisfy({ $0.column != ServiceInstanceSchema.tagColumn || $0.value == tag }), service != .null, tag != .null else {
            rows = []
            return
        }
        if let last, last.terms == [service, tag] {
            rows = last.rows[...]
            return
        }
        guard tag == nil || Self.text(tag) != nil else { throw .sqlite(code: 1, message: "the tag of a service must be text", sql: nil) }
        var found = try source.rows(of: Self.text(service), tag: Self.text(tag), mayWait: mayWait)
        if let tag { found = found.map { $0 + [tag] } }
        (rows, last) = (found[...], ([service, tag], found))
    }

    private static func text(_ value: Value?) -> String? {
        if case .text(let bytes)? = value { String(decoding: bytes, as: UTF8.self) } else { nil }
    }

    func next() throws(StoreError) -> [Value]? { rows.popFirst() }
}
