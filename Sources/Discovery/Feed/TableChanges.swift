import PatinaCore
import PatinaHost

/// A table that `CatalogueFeed` follows.
enum FollowedTable: Sendable {
    case catalogue(CatalogueTable)
    case details
    case mirrored(any TableMirror)

    var name: String {
        switch self {
        case .catalogue(let table): table.rawValue
        case .details: BuiltInTable.details.name
        case .mirrored(let mirror): mirror.table
        }
    }

    private var columns: [String] {
        switch self {
        case .catalogue(let table): table.columns
        case .details: RecordDetails.columns
        case .mirrored(let mirror): mirror.keyColumns + mirror.valueColumns
        }
    }

    /// A user's own table of this name may have other columns, and the catalog works without it.
    private var isOptional: Bool {
        switch self {
        case .catalogue(let table): table == .nodes
        case .details, .mirrored: true
        }
    }

    /// A function that picks the needed values from a row with these columns. Nil if the table is to be ignored.
    func projection(from present: [String]) throws(CatalogueError) -> (([Value]) -> [Value])? {
        let present = present.map { $0.lowercased() }
        let places = columns.map { present.firstIndex(of: $0) }
        if let (missing, _) = zip(columns, places).first(where: { $1 == nil && $0 != "source" }) {
            if isOptional { return nil }
            throw CatalogueError("the table \(name) has no column \(missing)")
        }
        return { row in places.map { $0.map { row[$0] } ?? .null } }
    }
}

/// The net effect of whole commits on the followed tables.
struct TableChanges: Sendable {
    var catalogue = CatalogueUpdate()
    /// The rows of the mirrored tables, by table and key. Nil is a deleted row.
    var mirrored: [String: [[Value]: [Value]?]] = [:]

    // unordered: a sum.
    var count: Int { mirrored.values.reduce(catalogue.count) { $0 + $1.count } }

    mutating func set(_ row: [Value], of table: FollowedTable, exists: Bool = true) {
        switch table {
        case .catalogue(let table): catalogue.set(row, of: table, exists: exists)
        case .details: catalogue.setDetails(row, exists: exists)
        case .mirrored(let mirror):
            mirrored[mirror.table, default: [:]].updateValue(exists ? row : nil, forKey: Array(row.prefix(mirror.keyColumns.count)))
        }
    }

    /// Adds the changes of later commits.
    mutating func append(_ later: TableChanges) {
        catalogue.append(later.catalogue)
        for (table, rows) in later.mirrored { mirrored[table, default: [:]].merge(rows) { $1 } }
    }
}

/// Why a table of the service catalog cannot be read.
struct CatalogueError: Error {
    let reason: String
    init(_ reason: String) { self.reason = reason }
}
