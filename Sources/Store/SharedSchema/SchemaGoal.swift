import PatinaCore

/// The tables towards which a store works: the resolved declarations, or the tables of an incoming snapshot.
///
/// What a goal does not mention is not removed, because its declaration may still be on its way.
struct SchemaGoal {
    let table: (_ id: String) -> DeclaredTable?
    let isRemoved: (_ id: String) -> Bool
    /// The ids of a table's removed columns.
    let removedColumns: (_ id: String) -> [String]

    init(_ declarations: SchemaDeclarations) {
        table = { declarations.table(id: $0) }
        isRemoved = { declarations.isRemoved(table: $0) }
        removedColumns = { declarations.removedColumns(ofTable: $0).map(\.column.id) }
    }

    init(tables: [DeclaredTable]) {
        let byID = BytewiseDictionary(tables.map { ($0.id, $0) })
        (table, isRemoved, removedColumns) = ({ byID[$0] }, { _ in false }, { _ in [] })
    }

    /// The names whose incoming changes are to be discarded for good.
    func removedNames(of id: String) -> [DroppedName] {
        isRemoved(id) ? [DroppedName(table: id)] : removedColumns(id).map { DroppedName(table: id, column: $0) }
    }

    /// A declaration, followed by the columns of the local table that the goal does not mention.
    func keepingUndeclaredColumns(of current: DeclaredTable, in declared: DeclaredTable) -> DeclaredTable {
        let known = BytewiseSet(declared.columns.map(\.id) + removedColumns(declared.id))
        var (target, taken) = (declared, BytewiseSet(declared.columns.map { folded($0.name) }))
        // A generated column has no values of its own to lose.
        for var column in current.columns where !known.contains(column.id) && column.generated == nil {
            column.name = TableTransition.freeName(column.name, suffix: "_undeclared", &taken)
            target.columns.append(column)
        }
        return target
    }
}

/// Runs a component's transactions as a part of the one that is open.
struct OpenTransaction: TransactionOwner {
    func write<Result>(changesMemory: Bool, _ body: () throws(StoreError) -> Result) throws(StoreError) -> Result { try body() }
    func withBoundedMemory<Result>(_ body: () throws(StoreError) -> Result) throws(StoreError) -> Result { try body() }
}

extension StoreError {
    init(_ error: DDLError) {
        let kind: StoreErrorDetail.Kind =
            switch error.kind {
            case .syntax: .syntax
            case .unsupported: .unsupported
            case .invalidDefinition: .invalidDefinition
            case .duplicateTable: .duplicateTable
            case .duplicateColumn: .duplicateColumn
            case .duplicateIndex: .duplicateIndex
            case .duplicateConstraint: .duplicateConstraint
            case .unknownTable: .unknownTable
            case .unknownColumn: .unknownColumn
            case .unknownIndex: .unknownIndex
            case .unknownConstraint: .unknownConstraint
            case .unknownChange: .unknownChange
            case .dependentObjects: .dependentObjects
            case .limitExceeded: .limitExceeded
            }
        self.init(StoreErrorDetail(kind, table: error.table, column: error.column, constraint: error.constraint), error.message)
    }
}
