import PatinaSQLite
import PatinaSchema

/// What the port records in the shared schema. The keys and the values are a stored format.
enum AnnotationKey: String {
    case type = "pg.type"
    case collation = "pg.collation"
    case comment = "pg.comment"
    case keyComment = "pg.key_comment"
    /// Storage options as `name=value`.
    case options = "pg.options"
    /// A default in PostgreSQL's dialect.
    case defaultValue = "pg.default"
    /// The SQLite default that was declared together with `defaultValue`. If it has changed since, `defaultValue` is obsolete.
    case declaredDefault = "pg.default_for"
    /// A check, an index predicate or a generation expression in PostgreSQL's dialect.
    case expression = "pg.expression"
    /// The names that the columns of an expression or an index had at its creation, in the order of their first use in the SQLite text.
    case columns = "pg.columns"
    /// The SQLite types that those columns had.
    case columnTypes = "pg.column_types"
    /// `a` (ALWAYS), `d` (BY DEFAULT) or `s` (serial).
    case identity = "pg.identity"
    case sequence = "pg.sequence"
    case start = "pg.start"
    case increment = "pg.increment"
    /// The table id and the column id of OWNED BY.
    case owner = "pg.owner"
    /// The key of the counter that a sequence had while it was part of a serial column.
    case inheritedCounter = "pg.inherited_counter"
    case method = "pg.method"
    /// The number of index terms before those of INCLUDE.
    case keyCount = "pg.key_count"
    /// These three have the position of an index term as a suffix.
    case term = "pg.term"
    case operatorClass = "pg.class"
    case nullOrder = "pg.nulls"
    /// `disabled` after DISABLE TRIGGER ALL. The store then enforces no foreign key for writes to the table.
    case triggers = "pg.triggers"
    /// Marks an empty table that stands for a view, a sequence, a type or an extension.
    case kind = "pg.kind"
    case query = "pg.query"
    /// The relations that a view reads, or the labels of an enumeration.
    case list = "pg.list"
    /// The columns that a relation had when a view was bound, and those that the view uses. The suffix is its position in `list`.
    case knownColumns = "pg.known"
    case usedColumns = "pg.used"
    /// The tables whose primary key a view needs for GROUP BY.
    case groupedTables = "pg.grouped"
    /// The other relations that a view names, such as the sequence of a `nextval`.
    case namedRelations = "pg.named"

    func text(_ position: Int? = nil) -> String { position.map { "\(rawValue).\($0)" } ?? rawValue }

    /// The clause that annotates a new object, with a leading space. It is empty for nil.
    func clause(_ value: String?, position: Int? = nil) -> String {
        value.map { " ANNOTATE \(quotedText(text(position))) \(quotedText($0))" } ?? ""
    }

    /// The action that changes the annotation of an existing object.
    func action(_ value: String?) -> String { "SET ANNOTATION \(quotedText(rawValue)) \(value.map(quotedText) ?? "NULL")" }

    static func encode(_ names: [String]) -> String { names.map(quoted).joined(separator: " ") }
}

extension [Annotation] {
    subscript(key: AnnotationKey, position: Int? = nil) -> String? { self[key: key.text(position)] }

    /// The clauses that give a new object these annotations, each with a leading space.
    var clauses: String { map { " ANNOTATE \(quotedText($0.key)) \(quotedText($0.value))" }.joined() }

    /// Decodes what `AnnotationKey.encode` made.
    func names(_ key: AnnotationKey, _ position: Int? = nil) -> [String] { SQLToken.all(in: self[key, position] ?? "").compactMap(\.name) }
}
