import PatinaCore
import PatinaHost
import Synchronization

/// Keeps the catalog's prepared queries in step with `consul_queries`.
package final class PreparedQueryMirror: TableMirror {
    package let table = BuiltInTable.queries.name
    package let keyColumns = ["name"]
    package let valueColumns = ["definition"]
    private let catalogue: ServiceCatalogue
    private let definitions = Mutex<NameTable<[UInt8]>>([:])

    package init(_ catalogue: ServiceCatalogue) { self.catalogue = catalogue }

    package func replace(_ keys: [[Value]]?, with rows: [[Value]]) {
        let changed = definitions.withLock { known -> NameTable<[UInt8]>? in
            var new = keys == nil ? [:] : known
            for key in keys ?? [] { new[key[0].name] = nil }
            for row in rows { new[row[0].name] = row[1].bytes }
            guard new != known else { return nil }
            known = new
            return new
        }
        guard let changed else { return }
        let queries = PreparedQuerySet(changed, after: catalogue.queries, index: catalogue.index(of: .queries) + 1)
        catalogue.preparedQueries.withLock { $0 = queries }
        catalogue.update { $0.queriesChanged() }
    }
}
