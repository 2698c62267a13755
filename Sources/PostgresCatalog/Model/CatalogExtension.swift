import PatinaCore
import PatinaSchema

/// An extension that applications create for something that the port has built in. Creating it only records its name.
struct CatalogExtension: Sendable {
    static let (kind, prefix) = ("extension", "pg_extension_")
    static let available = [
        CatalogExtension(name: "plpgsql", version: "1.0", comment: "PL/pgSQL procedural language", oid: 13_500),
        CatalogExtension(name: "pgcrypto", version: "1.3", comment: "cryptographic functions"),
        CatalogExtension(name: "uuid-ossp", version: "1.1", comment: "generate universally unique identifiers (UUIDs)"),
    ]

    let name: String
    let version: String
    var comment: String?
    var oid: UInt32 = 0
    /// The empty table that records it. Nil for plpgsql, which every database of PostgreSQL has from the start.
    var declared: DeclaredTable?

    static func isStored(as table: DeclaredTable) -> Bool { table.annotations[.kind] == kind && table.name.hasPrefix(prefix) }

    static func installed(in schema: DeclaredSchema, _ oids: inout CatalogOID) -> [CatalogExtension] {
        available.compactMap { known in
            if known.oid != 0 { return known }
            guard let table = schema.visibleTables.first(where: { $0.name === prefix + known.name && isStored(as: $0) }) else { return nil }
            return CatalogExtension(
                name: known.name, version: known.version, comment: table.annotations[.comment], oid: oids.make(table.id), declared: table)
        }
    }
}
