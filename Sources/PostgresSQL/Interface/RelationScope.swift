import PatinaCore
import PatinaPostgresTypes
import PatinaSchema

/// The names that a statement may use.
package protocol RelationScope {
    /// Finds a relation, through the search path if `schema` is nil. Returns nil if it does not exist or is not visible to the client.
    func relation(schema: String?, name: String) throws -> Relation?

    /// Functions of `pg_catalog` have their plain names. Those of `information_schema` are named `information_schema.NAME`.
    var library: FunctionLibrary { get }
}

/// A table, a view, or a relation of the system catalogue.
package struct Relation: Sendable {
    package enum Source: Sendable {
        /// The SQLite table with the relation's name.
        case table
        /// Rows in their working forms, computed at most once for each execution. A statement may use up to 64 of the columns.
        case rows(@Sendable (FunctionContext) throws -> [[Value]])
        /// A query in PostgreSQL's dialect. Its columns are matched by position. If the relation lists none, it has those of the query.
        case view(String)
    }

    /// A primary key, a unique constraint or a unique index on plain columns.
    package struct Key: Sendable {
        package var name: String
        package var columns: [String]
        package var isPrimary: Bool
        /// Whether SQLite itself has a unique index for the key. It has none for a key that each node enforces locally.
        package var isPhysical: Bool

        package init(name: String, columns: [String], isPrimary: Bool, isPhysical: Bool) {
            (self.name, self.columns, self.isPrimary, self.isPhysical) = (name, columns, isPrimary, isPhysical)
        }
    }

    /// An index or a primary key as SQLite has it.
    package struct Index: Sendable {
        package struct Expression: Sendable {
            /// The numbers of the columns, in the order of the text.
            package var columns: [Int]
            package var isColumn: Bool
            /// The encoded `ExpressionDefinition`, if the text calls `ExpressionFunctions`.
            package var definition: String?

            package init(columns: [Int], isColumn: Bool) { (self.columns, self.isColumn) = (columns, isColumn) }
        }

        package var terms: [Expression]
        package var predicate: Expression?

        package init(terms: [Expression], predicate: Expression?) { (self.terms, self.predicate) = (terms, predicate) }
    }

    /// A unique index with a predicate or an expression, in SQLite's dialect.
    package struct InferredIndex: Sendable {
        package var terms: [String]
        package var predicate: String?
        /// The columns that the terms and the predicate use.
        package var columns: [String]
        /// Whether the clause repeats every condition of the predicate.
        package var isSelected: Bool

        package init(terms: [String], predicate: String?, columns: [String], isSelected: Bool) {
            (self.terms, self.predicate, self.columns, self.isSelected) = (terms, predicate, columns, isSelected)
        }
    }

    package var oid: UInt32
    package var schema: String
    package var name: String
    package var source: Source
    package var columns: [RelationColumn]
    /// A table without a physical primary key is keyed by its rowid.
    package var keys: [Key] = []
    /// Finds the unique indexes with a predicate or an expression whose terms an `InferClause` names. Nil if the table has none.
    package var inferIndexes: (@Sendable (ParseNode, FunctionContext) throws -> [InferredIndex])?
    /// Makes the error for the stored values of a primary key that exists already. Nil if SQLite is to handle that conflict.
    package var duplicateKeyError: (@Sendable ([Value], FunctionContext) -> PostgresError)?
    /// The tables with a foreign key to this one. TRUNCATE needs them.
    package var referencingTables: [String] = []
    package var indexes: [Index] = []
    /// Returns the reason why rows can be neither inserted nor updated, if there is one.
    package var writeRefusal: @Sendable () -> PostgresError? = { nil }

    package init(oid: UInt32, schema: String, name: String, source: Source, columns: [RelationColumn], keys: [Key] = []) {
        (self.oid, self.schema, self.name, self.source, self.columns, self.keys) = (oid, schema, name, source, columns, keys)
    }
}

package struct RelationColumn: Sendable {
    package enum Default: Sendable {
        /// An expression in PostgreSQL's dialect, which INSERT evaluates. For an identity column it yields the next value.
        case postgres(String)
        /// The column's default in SQLite's dialect, which yields a stored value.
        case sqlite(String)
    }

    package var name: String
    /// `pg_attribute.attnum`. A column whose number is not positive, such as `tableoid`, is left out of `*`.
    package var number: Int
    package var type: PostgresType
    /// How a table stores the column. It is nil for other relations.
    package var stored: StoredType?
    package var isNotNull = false
    package var defaultValue: Default?
    /// GENERATED ALWAYS AS IDENTITY.
    package var isAlwaysIdentity = false
    /// GENERATED ALWAYS AS (expression).
    package var isGenerated = false
    /// Whether the SQLite column has a collation other than BINARY.
    package var hasCollation = false
    /// Whether the primary key or an index includes the column.
    package var isIndexed = false
    /// The spelling in which SQLite can compare the stored values, if the type has several.
    package var spelling: CanonicalSpelling?
    package var hasSpellingIndex = false
    /// The error that reading a value raises.
    package var readRefusal: PostgresError?

    package init(name: String, number: Int, type: PostgresType) { (self.name, self.number, self.type) = (name, number, type) }

    package init(name: String, number: Int, stored: StoredType) {
        self.init(name: name, number: number, type: stored.type)
        self.stored = stored
    }
}
