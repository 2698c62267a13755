import PatinaSQLite

/// An index or a constraint. Both are stored, renamed and dropped in the same way.
enum DeclaredRule: Hashable, Sendable {
    case index(DeclaredIndex)
    case constraint(DeclaredConstraint)

    var id: String {
        get { common.id }
        set { common.id = newValue }
    }

    var name: String {
        get { common.name }
        set { common.name = newValue }
    }

    var annotations: [Annotation] {
        get { common.annotations }
        set { common.annotations = newValue }
    }

    private var common: (id: String, name: String, annotations: [Annotation]) {
        get {
            switch self {
            case .index(let index): (index.id, index.name, index.annotations)
            case .constraint(let constraint): (constraint.id, constraint.name, constraint.annotations)
            }
        }
        set {
            switch self {
            case .index(var index):
                (index.id, index.name, index.annotations) = newValue
                self = .index(index)
            case .constraint(var constraint):
                (constraint.id, constraint.name, constraint.annotations) = newValue
                self = .constraint(constraint)
            }
        }
    }

    var columns: [String] {
        switch self {
        case .index(let index): index.columns
        case .constraint(let constraint): constraint.columns
        }
    }

    /// Setting it has no effect on other rules.
    var foreignKey: DeclaredForeignKey? {
        get { if case .constraint(let constraint) = self { constraint.foreignKey } else { nil } }
        set {
            guard case .constraint(var constraint) = self, constraint.foreignKey != nil, let newValue else { return }
            constraint.kind = .foreignKey(newValue)
            self = .constraint(constraint)
        }
    }

    /// For messages, such as `index 'by_name'`.
    var label: String { if case .index = self { "index '\(name)'" } else { "constraint '\(name)'" } }

    /// The same rule over other columns of its table.
    func replacingColumns(_ replacement: (String) -> String) -> DeclaredRule {
        switch self {
        case .index(var index):
            for term in index.terms.indices { index.terms[term].expression.replaceColumns(replacement) }
            index.predicate?.replaceColumns(replacement)
            return .index(index)
        case .constraint(var constraint):
            switch constraint.kind {
            case .check(var expression):
                expression.replaceColumns(replacement)
                constraint.kind = .check(expression)
            case .unique(let columns): constraint.kind = .unique(columns.map(replacement))
            case .primaryKey(let columns): constraint.kind = .primaryKey(columns.map(replacement))
            case .foreignKey(var key):
                key.columns = key.columns.map(replacement)
                constraint.kind = .foreignKey(key)
            }
            return .constraint(constraint)
        }
    }
}

extension DeclaredExpression {
    mutating func replaceColumns(_ replacement: (String) -> String) {
        parts = parts.map { if case .column(let id) = $0 { .column(replacement(id)) } else { $0 } }
    }
}

extension DeclaredConstraint {
    package var foreignKey: DeclaredForeignKey? { if case .foreignKey(let key) = kind { key } else { nil } }

    /// The columns of a primary key that was added later.
    var addedKey: [String]? { if case .primaryKey(let columns) = kind { columns } else { nil } }
}

extension DeclaredTable {
    var rules: [DeclaredRule] {
        get { indexes.map(DeclaredRule.index) + constraints.map(DeclaredRule.constraint) }
        set {
            indexes = newValue.compactMap { if case .index(let index) = $0 { index } else { nil } }
            constraints = newValue.compactMap { if case .constraint(let constraint) = $0 { constraint } else { nil } }
        }
    }

    /// The declared primary key, or the one that was added later.
    var logicalKey: [String] { hasHiddenKey ? constraints.lazy.compactMap(\.addedKey).first ?? [] : primaryKey }
}

extension DeclaredForeignKey {
    /// What `parentTable` holds while no table has the name. `parentColumns` then holds names, or nothing for the primary key.
    static func unbound(_ name: String) -> String { "\u{1F}" + folded(name) }

    /// The name of the table that the key refers to; nil if the key is bound.
    var unboundName: String? { parentTable.utf8.first == 0x1F ? String(decoding: parentTable.utf8.dropFirst(), as: UTF8.self) : nil }

    /// Binds a key whose `parentColumns` are names to a table.
    func bound(to parent: DeclaredTable) throws(DDLError) -> DeclaredForeignKey {
        var key = self
        key.parentTable = parent.id
        key.parentColumns = parentColumns.isEmpty ? parent.logicalKey : []
        for name in parentColumns {
            guard let column = parent.column(named: name) else {
                throw DDLError(.unknownColumn, "table '\(parent.name)' has no column named '\(name)'", table: parent.name, column: name)
            }
            key.parentColumns.append(column.id)
        }
        guard key.parentColumns.count == columns.count else {
            throw DDLError(
                .invalidDefinition,
                "the foreign key has \(columns.count) columns, but refers to \(key.parentColumns.count) of table '\(parent.name)'",
                table: parent.name)
        }
        return key
    }
}
