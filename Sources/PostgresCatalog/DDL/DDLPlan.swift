import PatinaPostgresTypes

/// One step of a translated DDL statement.
package enum DDLStep: Hashable, Sendable {
    /// A statement in the dialect of SQLite and of the shared schema.
    case sqlite(String)
    /// A statement in PostgreSQL's dialect, to be translated against the schema that the earlier steps leave. Its rows are ignored.
    case postgres(String)
    /// Restarts the counter of a sequence on this node.
    case restart(sequence: String, at: Int64)
}

/// What a DDL statement does. The steps must succeed or fail together.
package struct DDLPlan: Sendable {
    package var steps: [DDLStep] = []
    package var tag = ""
    package var notices: [PostgresError] = []
    /// Whether the tag is `SELECT` with the number of rows that the last step inserted.
    package var countsRows = false

    mutating func run(_ sql: String) { steps.append(.sqlite(sql)) }

    mutating func notice(_ message: String, code: String = "00000") {
        var notice = PostgresError(code, message)
        notice.severity = "NOTICE"
        notices.append(notice)
    }

    /// Throws the error, or only reports it if the statement has IF EXISTS or IF NOT EXISTS.
    mutating func fail(_ code: String, _ message: String, unless isTolerated: Bool) throws {
        guard isTolerated else { throw PostgresError(code, message) }
        notice(message + ", skipping", code: ["42P06", "42P07", "42701", "42710"].contains(code) ? code : "00000")
    }
}
