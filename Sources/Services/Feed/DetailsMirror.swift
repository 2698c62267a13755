import PatinaCore
import PatinaHost

/// Keeps the catalog in step with `consul_details`.
struct DetailsMirror: TableMirror {
    let catalogue: ServiceCatalogue

    var table: String { BuiltInTable.details.name }
    var keyColumns: [String] { ["node", "kind", "id"] }
    var valueColumns: [String] { ["details"] }

    func replace(_ keys: [[Value]]?, with rows: [[Value]]) {
        let found = rows.compactMap { row in RecordDetails.Key(row).map { (key: $0, details: RecordDetails(row[3], of: $0.kind)) } }
        let gone = Set(keys?.compactMap { RecordDetails.Key($0) } ?? catalogue.detailKeys).subtracting(found.map(\.key))
        for part in found.parts(of: CatalogueFeed.batch) { catalogue.update { for row in part { $0.setDetails(row.key, row.details) } } }
        for part in Array(gone).parts(of: CatalogueFeed.batch) { catalogue.update { for key in part { $0.setDetails(key, nil) } } }
    }
}
