import PatinaCore
import PatinaPostgresCatalog
import PatinaPostgresSQL
import PatinaPostgresTypes
import PatinaStore

extension PostgresError {
    /// Gives a constraint violation PostgreSQL's message and detail, which applications parse.
    mutating func addDetails(of error: StoreError, in scope: CatalogScope, _ context: FunctionContext) {
        guard let constraint else { return }
        if error.detail?.kind == .checkViolation {
            if let table {
                message = "check constraint \"\(constraint)\" of relation \"\(table)\" is violated by some row"
            } else if case .sqlite(_, _, let sql) = error, let name = scope.table(withCheck: constraint, writtenBy: sql ?? "") {
                (schema, table) = ("public", name)
                message = "new row for relation \"\(name)\" violates check constraint \"\(constraint)\""
            }
        }
        guard let key = ViolatedKey(error) else { return }
        let text = scope.describe(key: key.columns, key.values, of: key.table, constraint: constraint, context)
        let violation = "on table \"\(key.table)\" violates foreign key constraint \"\(constraint)\""
        column = nil
        switch key.cause {
        case .duplicate: self = .duplicateKey(text, table: key.table, constraint: constraint)
        case .existingDuplicate: (message, detail) = ("could not create unique index \"\(constraint)\"", "\(text) is duplicated.")
        case .missingParent: (message, detail) = ("insert or update \(violation)", "\(text) is not present in table \"\(key.otherTable)\".")
        case .stillReferenced:
            message = "update or delete \(violation) on table \"\(key.otherTable)\""
            detail = "\(text) is still referenced from table \"\(key.otherTable)\"."
        }
    }

    /// Runs a DDL statement. The store checks existing rows despite NOT VALID, so a violation then is not the client's mistake.
    static func refusingUnvalidatedRows<Result>(of statement: ParseNode, _ run: () throws -> Result) throws -> Result {
        do { return try run() } catch let error as StoreError {
            guard [.checkViolation, .foreignKeyViolation].contains(error.detail?.kind),
                statement.contains(where: { $0.flag("skip_validation") })
            else { throw error }
            throw unsupported("NOT VALID for a constraint that existing rows violate", hint: "Change or delete those rows first.")
        }
    }
}
