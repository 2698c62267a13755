import PatinaHost
import PatinaPostgresTypes

/// A sequence: that of a serial or an identity column, or one that was created by itself.
struct CatalogSequence: IdentitySequence {
    struct Owner {
        var tableOID: UInt32
        var table: String
        var column: String
        var columnNumber: Int
    }

    var oid: UInt32
    var name: String
    var key: String
    var width: IdentityWidth
    var start: Int64
    var increment: Int64
    /// The table whose write right allows changing the counter.
    var storedTable: String
    var owner: Owner?
    /// `attidentity`: `a` or `d`, or empty for a sequence that a default calls.
    var identity = ""
    var comment: String?

    var column: (table: String, name: String)? { owner.map { ($0.table, $0.column) } }
}

extension IdentityWidth {
    init?(_ type: PostgresType) {
        guard type.kind == .integer else { return nil }
        self.init(rawValue: Int(type.length) * 8)
    }

    var type: PostgresType { self == .small ? .int2 : self == .regular ? .int4 : .int8 }
}
