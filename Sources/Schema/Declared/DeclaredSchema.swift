import PatinaCore
import PatinaSQLite

/// The tables of a database as they were declared, whatever their physical form is.
///
/// Every object has an id, an opaque string that never changes. Objects refer to each other by id, so a rename changes one name only.
package struct DeclaredSchema: Hashable, Sendable {
    /// Ordered by id. Includes hidden tables.
    package var tables: [DeclaredTable]

    package init(tables: [DeclaredTable] = []) { self.tables = tables }

    package var visibleTables: [DeclaredTable] { tables.filter { !$0.isHidden } }

    /// The visible table with this name, ignoring case. The search is linear.
    package func table(named name: String) -> DeclaredTable? {
        let name = folded(name)
        return tables.first { !$0.isHidden && folded($0.name) === name }
    }

    /// The search is linear.
    package func table(id: String) -> DeclaredTable? { tables.first { $0.id === id } }
}

/// A key and a text that are stored with an object. The store does not interpret them.
package struct Annotation: Hashable, Sendable {
    @Bytewise package var key: String
    @Bytewise package var value: String

    package init(key: String, value: String) { (self.key, self.value) = (key, value) }
}

extension [Annotation] {
    /// The value of a key. Setting it keeps the list ordered by key.
    package subscript(key key: String) -> String? {
        get { first { $0.key === key }?.value }
        set {
            removeAll { $0.key === key }
            guard let newValue else { return }
            insert(Annotation(key: key, value: newValue), at: firstIndex { key.utf8.lexicographicallyPrecedes($0.key.utf8) } ?? count)
        }
    }
}

package struct DeclaredTable: Hashable, Sendable {
    @Bytewise package var id: String
    /// A hidden table keeps its last name, which a visible table may have too.
    @Bytewise package var name: String
    package var columns: [DeclaredColumn]
    /// Column ids. Empty if the table has a hidden key.
    @Bytewise package var primaryKey: [String]
    @Bytewise package var primaryKeyName: String?
    package var indexes: [DeclaredIndex]
    package var constraints: [DeclaredConstraint]
    package var isStrict: Bool
    package var isWithoutRowid: Bool
    /// The table was dropped, and can be restored until its retention expires.
    package var isHidden: Bool
    package var annotations: [Annotation]
    /// The ids of the key columns that are declared DESC.
    @Bytewise package var descendingKeys: [String] = []
    package var isAutoincrement = false
    /// The action of the primary key's ON CONFLICT clause in upper case; nil for ABORT.
    @Bytewise package var keyConflictAction: String?

    package init(
        id: String, name: String, columns: [DeclaredColumn] = [], primaryKey: [String] = [], primaryKeyName: String? = nil,
        indexes: [DeclaredIndex] = [], constraints: [DeclaredConstraint] = [], isStrict: Bool = false, isWithoutRowid: Bool = false,
        isHidden: Bool = false, annotations: [Annotation] = []
    ) {
        (self.id, self.name, self.columns, self.primaryKey, self.primaryKeyName) = (id, name, columns, primaryKey, primaryKeyName)
        (self.indexes, self.constraints, self.isStrict, self.isWithoutRowid) = (indexes, constraints, isStrict, isWithoutRowid)
        (self.isHidden, self.annotations) = (isHidden, annotations)
    }

    package func column(id: String) -> DeclaredColumn? { columns.first { $0.id === id } }

    package func column(named name: String) -> DeclaredColumn? {
        let name = folded(name)
        return columns.first { folded($0.name) === name }
    }

    package var hasHiddenKey: Bool { primaryKey.isEmpty }

    package var keyColumns: [DeclaredColumn] { primaryKey.compactMap { column(id: $0) } }

    /// The columns that are neither key nor generated.
    package var replicatedColumns: [DeclaredColumn] { columns.filter { $0.generated == nil && !primaryKey.containsBytewise($0.id) } }

    /// True if the declared primary key is another name of the rowid.
    package var isRowidAlias: Bool {
        !isWithoutRowid && primaryKey.count == 1 && descendingKeys.isEmpty && folded(column(id: primaryKey[0])?.type ?? "") == "integer"
    }

    package func affinity(of column: DeclaredColumn) -> Affinity { Affinity(declaredType: column.type, strict: isStrict) }

    /// The text of an expression, with the current names of the columns.
    package func sql(of expression: DeclaredExpression) -> String {
        expression.parts.map { part in
            switch part {
            case .text(let text): text
            case .column(let id): quotedIfNeeded(column(id: id)?.name ?? id)
            }
        }.joined()
    }
}

package struct DeclaredColumn: Hashable, Sendable {
    package struct Generated: Hashable, Sendable {
        package var expression: DeclaredExpression
        package var isStored: Bool

        package init(expression: DeclaredExpression, isStored: Bool) { (self.expression, self.isStored) = (expression, isStored) }
    }

    /// Unique within the table.
    @Bytewise package var id: String
    @Bytewise package var name: String
    /// As written; empty if there is none.
    @Bytewise package var type: String
    package var isNotNull: Bool
    /// The text after DEFAULT: a literal, or an expression with its parentheses.
    @Bytewise package var defaultSQL: String?
    /// The value of cells that were never written. It is fixed when the column is created.
    package var fill: Value
    @Bytewise package var collation: String?
    package var generated: Generated?
    package var annotations: [Annotation]
    /// The action of NOT NULL's ON CONFLICT clause in upper case; nil for ABORT.
    @Bytewise package var nullConflictAction: String?

    package init(
        id: String, name: String, type: String = "", isNotNull: Bool = false, defaultSQL: String? = nil, fill: Value = .null,
        collation: String? = nil, generated: Generated? = nil, annotations: [Annotation] = []
    ) {
        (self.id, self.name, self.type, self.isNotNull, self.defaultSQL) = (id, name, type, isNotNull, defaultSQL)
        (self.fill, self.collation, self.generated, self.annotations) = (fill, collation, generated, annotations)
    }
}

/// An SQL expression over the columns of one table, which it names by id. `DeclaredTable.sql(of:)` gives its text.
package struct DeclaredExpression: Hashable, Sendable {
    package enum Part: Hashable, Sendable {
        case text(String)
        case column(String)

        package static func == (left: Part, right: Part) -> Bool {
            switch (left, right) {
            case (.text(let left), .text(let right)), (.column(let left), .column(let right)): left === right
            default: false
            }
        }
    }

    package var parts: [Part]

    package init(parts: [Part]) { self.parts = parts }

    /// The ids of the columns that it reads, possibly repeated.
    package var columns: [String] { parts.compactMap { if case .column(let id) = $0 { id } else { nil } } }
}

package struct DeclaredIndex: Hashable, Sendable {
    package struct Term: Hashable, Sendable {
        package var expression: DeclaredExpression
        package var isDescending: Bool
        @Bytewise package var collation: String?

        package init(expression: DeclaredExpression, isDescending: Bool = false, collation: String? = nil) {
            (self.expression, self.isDescending, self.collation) = (expression, isDescending, collation)
        }

        package init(column: String, isDescending: Bool = false, collation: String? = nil) {
            self.init(expression: DeclaredExpression(parts: [.column(column)]), isDescending: isDescending, collation: collation)
        }

        /// The column's id if the term is a plain column.
        package var column: String? { expression.parts.count == 1 ? expression.columns.first : nil }
    }

    /// Unique among the table's indexes and constraints.
    @Bytewise package var id: String
    @Bytewise package var name: String
    package var terms: [Term]
    package var predicate: DeclaredExpression?
    /// Enforced for local writes only.
    package var isUnique: Bool
    package var annotations: [Annotation]

    package init(
        id: String, name: String, terms: [Term], predicate: DeclaredExpression? = nil, isUnique: Bool = false,
        annotations: [Annotation] = []
    ) {
        (self.id, self.name, self.terms, self.predicate) = (id, name, terms, predicate)
        (self.isUnique, self.annotations) = (isUnique, annotations)
    }

    /// The ids of the columns that it reads, possibly repeated.
    package var columns: [String] { terms.flatMap(\.expression.columns) + (predicate?.columns ?? []) }
}

/// A constraint that binds local writes only. One that was declared without a name gets the name that PostgreSQL would give it.
package struct DeclaredConstraint: Hashable, Sendable {
    package enum Kind: Hashable, Sendable {
        case check(DeclaredExpression)
        /// Column ids.
        case unique([String])
        /// A primary key that was added to a table with a hidden key. Column ids.
        case primaryKey([String])
        case foreignKey(DeclaredForeignKey)

        package static func == (left: Kind, right: Kind) -> Bool {
            switch (left, right) {
            case (.check(let left), .check(let right)): left == right
            case (.unique(let left), .unique(let right)), (.primaryKey(let left), .primaryKey(let right)): left === right
            case (.foreignKey(let left), .foreignKey(let right)): left == right
            default: false
            }
        }
    }

    /// Unique among the table's indexes and constraints.
    @Bytewise package var id: String
    @Bytewise package var name: String
    package var kind: Kind
    package var annotations: [Annotation]

    package init(id: String, name: String, kind: Kind, annotations: [Annotation] = []) {
        (self.id, self.name, self.kind, self.annotations) = (id, name, kind, annotations)
    }

    /// The ids of the own table's columns that it reads, possibly repeated.
    package var columns: [String] {
        switch kind {
        case .check(let expression): expression.columns
        case .unique(let columns), .primaryKey(let columns): columns
        case .foreignKey(let key): key.columns
        }
    }
}

package struct DeclaredForeignKey: Hashable, Sendable {
    package enum Action: String, Hashable, Sendable, CaseIterable {
        case noAction = "NO ACTION"
        case restrict = "RESTRICT"
        case cascade = "CASCADE"
        case setNull = "SET NULL"
        case setDefault = "SET DEFAULT"
    }

    package enum Deferral: String, Hashable, Sendable, CaseIterable {
        case notDeferrable = "NOT DEFERRABLE"
        case initiallyImmediate = "DEFERRABLE INITIALLY IMMEDIATE"
        case initiallyDeferred = "DEFERRABLE INITIALLY DEFERRED"
    }

    /// Column ids of the own table.
    @Bytewise package var columns: [String]
    /// The id of the referenced table. A resolved schema lists a foreign key only while that table is visible.
    @Bytewise package var parentTable: String
    /// Column ids of the referenced table, as many as `columns`.
    @Bytewise package var parentColumns: [String]
    package var onDelete: Action
    package var onUpdate: Action
    package var deferral: Deferral

    package init(
        columns: [String], parentTable: String, parentColumns: [String], onDelete: Action = .noAction, onUpdate: Action = .noAction,
        deferral: Deferral = .notDeferrable
    ) {
        (self.columns, self.parentTable, self.parentColumns) = (columns, parentTable, parentColumns)
        (self.onDelete, self.onUpdate, self.deferral) = (onDelete, onUpdate, deferral)
    }
}
