import PatinaCore
import PatinaPostgresSQL
import PatinaPostgresTypes
import PatinaSQLite
import PatinaSchema

/// A constraint as it was written on a column or on the table.
struct ConstraintDraft {
    var node: ParseNode
    /// The column on which it was written.
    var column: String?
    var isDeferrable: Bool
    var isDeferred: Bool

    init(_ node: ParseNode, column: String? = nil) {
        (self.node, self.column, isDeferrable, isDeferred) = (node, column, node.flag("deferrable"), node.flag("initdeferred"))
    }
}

/// A column's default in both dialects.
struct DefaultDraft {
    var postgres: String
    /// Nil if SQLite has no equivalent, in which case only writers on the port get the default.
    var sqlite: String?
    var isConstant: Bool

    static func literal(_ value: Value) -> String {
        switch value {
        case .null: "NULL"
        case .integer(let number): String(number)
        case .real(let number): number.isFinite ? String(number) : number > 0 ? "9e999" : "-9e999"
        case .text(let bytes): quotedText(String(decoding: bytes, as: UTF8.self))
        case .blob(let bytes): "x'\(hexadecimalString(bytes))'"
        }
    }

    /// The SQLite expression that yields the stored form of a default that is not constant.
    static func equivalent(of text: String, for type: PostgresType) -> String? {
        let clocks = [
            "now()", "CURRENT_TIMESTAMP", "LOCALTIMESTAMP", "transaction_timestamp()", "statement_timestamp()", "clock_timestamp()",
            "timezone('utc'::text, now())", "timezone('UTC'::text, now())", "timezone('utc'::text, CURRENT_TIMESTAMP)",
        ]
        let hasMilliseconds = type.typmod < 0 || type.typmod >= 3
        let now = hasMilliseconds ? PostgresShorthand.now : "datetime('now')"
        switch type.kind {
        case .timestamptz where clocks.contains(text): return "(\(now) || '+00:00')"
        case .timestamp where clocks.contains(text): return "(\(now))"
        case .date where clocks.contains(text) || text == "CURRENT_DATE": return "CURRENT_DATE"
        case .uuid where text == "gen_random_uuid()", .text where text == "gen_random_uuid()" || text == "(gen_random_uuid())::text":
            return PostgresShorthand.randomUUID
        case .uuid where text == "uuid_generate_v4()" || text == "public.uuid_generate_v4()": return PostgresShorthand.randomUUID
        case .float where text == "random()": return "((random() & 9007199254740991) / 9007199254740992.0)"
        default: return nil
        }
    }

    /// The actions of ALTER COLUMN that set a default, or drop it.
    static func actions(_ draft: DefaultDraft?) -> [String] {
        [
            draft?.sqlite.map { "SET DEFAULT " + $0 } ?? "DROP DEFAULT", AnnotationKey.defaultValue.action(draft?.postgres),
            AnnotationKey.declaredDefault.action(draft?.sqlite),
        ]
    }
}

/// A new column.
struct ColumnDraft {
    /// Its id is its name.
    var declared: DeclaredColumn
    var defaultValue: DefaultDraft?
    var generation: ParseNode?
    var constraints: [ConstraintDraft] = []

    init(name: String, type: PostgresType) throws {
        declared = DeclaredColumn(id: name, name: name, type: try StoredType.declaration(of: type))
        annotate(.type, Self.recordedName(of: type))
    }

    /// `character` without a length would be read back with the length 1.
    static func recordedName(of type: PostgresType) -> String {
        type == .bpchar ? "bpchar" : (type.enumeration == nil ? "" : "public.") + type.sqlName
    }

    mutating func annotate(_ key: AnnotationKey, _ value: String?) { declared.annotations[key: key.rawValue] = value }

    /// Whether each row gets a value of its own, or one that depends on the time.
    var needsBackfill: Bool { declared.annotations[.identity] != nil || defaultValue?.isConstant == false }

    /// The column's definition. `generated` is the SQLite text of its generation expression.
    func sql(generated: String? = nil) -> String {
        var text = "\(quoted(declared.name)) \(declared.type)\(declared.isNotNull ? " NOT NULL" : "")"
        if let generated { text += " GENERATED ALWAYS AS (\(generated)) VIRTUAL" }
        if let sqlite = defaultValue?.sqlite { text += " DEFAULT \(sqlite)" }
        text += AnnotationKey.defaultValue.clause(defaultValue?.postgres) + AnnotationKey.declaredDefault.clause(defaultValue?.sqlite)
        return text + declared.annotations.clauses
    }
}

extension CatalogTable {
    /// A table that a statement is still defining. Its OIDs mean nothing.
    convenience init(draft: DeclaredTable, in catalog: SchemaCatalog) {
        var oids = CatalogOID()
        self.init(draft, enumerations: catalog.enumerations, oids: &oids)
    }
}
