import PatinaCore
import PatinaPostgresTypes

/// A table or a view of `pg_catalog` or `information_schema`.
final class SystemRelation: Sendable {
    struct Column {
        var name: String
        var type: PostgresType
        var isNotNull: Bool
    }

    let oid: UInt32
    let name: String
    let namespace: UInt32
    let isView: Bool
    let columns: [Column]
    let positions: [String: Int]
    /// A row with zero, false or the empty string where NULL is not allowed.
    let emptyRow: [Value]

    var schema: String { namespace == CatalogOID.systemNamespace ? "pg_catalog" : "information_schema" }
    /// PostgreSQL's own OID for the row types that have a fixed one.
    var typeOID: UInt32 { [1247: 71, 1249: 75, 1255: 81, 1259: 83][oid] ?? (isView ? oid + 2 : 20_000 + oid) }

    static let all: [SystemRelation] =
        parse(catalogTables, CatalogOID.systemNamespace, isView: false) + parse(catalogViews, CatalogOID.systemNamespace, isView: true)
        + parse(patinaViews, CatalogOID.systemNamespace, isView: true)
        + parse(informationSchemaViews, CatalogOID.informationSchema, isView: true)
    /// No name occurs in both schemas.
    static let byName: [String: SystemRelation] = Dictionary(all.map { ($0.name, $0) }) { first, _ in first }
    static let byOID: [UInt32: SystemRelation] = Dictionary(all.map { ($0.oid, $0) }) { first, _ in first }

    private static let patinaViews = """
        patina_identity_ranges 12900 node:text data_type:regtype first_value:int8 last_value is_local:bool is_retired is_overlapping
        __patina_members 12904 actor:bytea address:text generation:int8 host:text region state since:int8 rtt_class
        __patina_services 12908 node:text id name address port:int8 endpoint:text weight:int8 status:text healthy:bool tags:jsonb meta
         region:text
        """

    /// A relation begins on a line that is not indented, with its name and its OID. Each column is `name:type`, or only `name` if it has
    /// the type of the previous column. In a table, `?` after the type allows NULL.
    private static func parse(_ text: String, _ namespace: UInt32, isView: Bool) -> [SystemRelation] {
        var entries: [[String]] = []
        for line in text.utf8.split(separator: 10) {
            let words = line.split(separator: 32).map { String(decoding: $0, as: UTF8.self) }
            if line.first == 32 { entries[entries.count - 1] += words } else { entries.append(words) }
        }
        return entries.map { SystemRelation($0, namespace, isView: isView) }
    }

    private init(_ words: [String], _ namespace: UInt32, isView: Bool) {
        var (type, isNotNull) = (PostgresType.text, false)
        columns = words.dropFirst(2).map { word in
            let parts = word.utf8.split(separator: UInt8(ascii: ":")).map { String(decoding: $0, as: UTF8.self) }
            if parts.count > 1 {
                isNotNull = !isView && parts[1].last != "?"
                type = PostgresType(name: parts[1].filter { $0 != "?" }) ?? .text
            }
            return Column(name: parts[0], type: type, isNotNull: isNotNull)
        }
        (name, oid, self.namespace, self.isView) = (words[0], UInt32(words[1]) ?? 0, namespace, isView)
        positions = Dictionary(columns.enumerated().map { ($1.name, $0) }) { first, _ in first }
        emptyRow = columns.map { column in
            guard column.isNotNull else { return .null }
            switch column.type.kind {
            case .bool, .integer, .oid, .objectName: return .integer(0)
            case .float: return .real(0)
            case .array: return PostgresArray([]).value
            default: return .text([])
            }
        }
    }
}

/// Collects the rows of a system relation from cells that are named by column.
struct SystemRows {
    typealias Cells = KeyValuePairs<String, (any CatalogValue)?>

    let relation: SystemRelation
    private(set) var rows: [[Value]] = []

    init(_ relation: SystemRelation, rows: [[Value]] = []) { (self.relation, self.rows) = (relation, rows) }

    /// Ignores cells that the relation lacks, so that similar relations can share their code.
    mutating func add(_ cells: Cells) {
        rows.append(relation.emptyRow)
        amend(cells)
    }

    /// Sets more cells of the last row.
    mutating func amend(_ cells: Cells) {
        for (name, value) in cells {
            if let value, let position = relation.positions[name] { rows[rows.count - 1][position] = value.cell }
        }
    }

    mutating func add(supplied: [CatalogRow]) {
        for row in supplied {
            add([:])
            for (name, value) in row.cells { amend([name: value]) }
        }
    }
}
