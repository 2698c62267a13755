import PatinaCore
import PatinaPostgresTypes
import PatinaStore

extension PostgresError {
    package static let cancelled = PostgresError("57014", "canceling statement due to user request")
    package static let timedOut = PostgresError("57014", "canceling statement due to statement timeout")
    /// Connection pools recognize a lost connection by the words "terminating connection".
    package static let shuttingDown = PostgresError("57P01", "terminating connection because the agent is shutting down")
    package static let disconnected = PostgresError("08006", "the connection to the client was lost")
    package static let changedResultType = {
        var error = PostgresError("0A000", "cached plan must not change result type")
        // Drivers prepare the statement again when they see this routine.
        error.routine = "RevalidateCachedQuery"
        return error
    }()

    /// Converts any error that a statement can throw.
    ///
    /// - Parameter schema: supplies the name of a violated primary key.
    package init(_ error: any Error, schema: @autoclosure () -> DeclaredSchema? = nil) {
        if let error = error as? PostgresError {
            self = error
        } else if let failure = (error as? StoreError).flatMap({ ExpressionFunctions.Failure($0) }) {
            self.init(failure.code, failure.message)
        } else if let error = error as? StoreError {
            self = error.detail.map { Self.describe($0, error.description, schema()) } ?? .init(Self.state(of: error), error.description)
            if error == .migrationMissedWrites {
                hint = "Set patina.migration = on for migration tools, for example with options=-c%20patina.migration=on in the URL."
            }
        } else {
            self.init("XX000", "\(error)")
        }
    }

    private static func describe(_ detail: StoreErrorDetail, _ message: String, _ schema: DeclaredSchema?) -> PostgresError {
        var error = PostgresError(state(of: detail.kind), message)
        (error.schema, error.table, error.constraint) = (detail.table == nil ? nil : "public", detail.table, detail.constraint)
        // Some clients look for PostgreSQL's wording, such as "duplicate key" and "violates not-null constraint".
        switch (detail.kind, detail.table) {
        case (.uniqueViolation, let table?):
            let name = detail.constraint ?? schema?.table(named: table)?.primaryKeyName ?? "\(table)_pkey"
            return .duplicateKey(detail.column.map { "Key (\($0))" }, table: table, constraint: name)
        case (.notNullViolation, let table?):
            error.column = detail.column
            error.message = "null value in column \"\(detail.column ?? "")\" of relation \"\(table)\" violates not-null constraint"
        case (.checkViolation, _):
            if let name = detail.constraint { error.message = "new row violates check constraint \"\(name)\"" }
        default: error.column = detail.column
        }
        return error
    }

    private static func state(of kind: StoreErrorDetail.Kind) -> String {
        switch kind {
        case .syntax: "42601"
        case .unsupported: "0A000"
        case .invalidDefinition: "42P16"
        case .duplicateTable, .duplicateIndex: "42P07"
        case .duplicateColumn: "42701"
        case .duplicateConstraint: "42710"
        case .unknownTable: "42P01"
        case .unknownColumn: "42703"
        case .unknownIndex, .unknownConstraint, .unknownChange: "42704"
        case .dependentObjects: "2BP01"
        case .limitExceeded: "54000"
        case .notPossibleNow: "55000"
        case .uniqueViolation: "23505"
        case .foreignKeyViolation: "23503"
        case .notNullViolation: "23502"
        case .checkViolation: "23514"
        }
    }

    /// What a reader makes of SQLITE_NOMEM.
    private static let readerOutOfMemory = StoreError.sqlite(code: 7, message: "", sql: nil).ofReader

    private static func state(of error: StoreError) -> String {
        if error.isMigrationConflict || error == .outdatedPlan || error == .serializationFailure { return "40001" }
        if error == .notReadOnly { return "25006" }
        if error.ofReader == readerOutOfMemory { return "53200" }
        if case .statementRefused = error { return "0A000" }
        // SQLite has one result code for all mistakes in a statement, so only its own messages identify its limits.
        if case .sqlite(1, let message, _) = error {
            let tooComplex = ["parser stack overflow", "Expression tree is too large", "too many terms in", "at most 64 tables"]
            if tooComplex.contains(where: message.hasPrefix) { return "54001" }
            if message == "integer overflow" { return "22003" }
        }
        switch error.code {
        case .forbidden: return "42501"
        case .syntaxError: return "42601"
        case .noSuchTable: return "42P01"
        case .noSuchColumn: return "42703"
        case .invalidStatement: return "42000"
        case .invalidParameter: return "42P02"
        case .constraintFailed: return "23000"
        case .datatypeMismatch: return "42804"
        case .limitExceeded: return "54000"
        case .timeout: return "57014"
        case .overloaded: return "53000"
        case .databaseLocked: return "55P03"
        case .unavailable: return "57P01"
        case .diskFull: return "53100"
        case .storageFailed: return "58030"
        case .outcomeUnknown: return "08007"
        default: return "XX000"
        }
    }
}
