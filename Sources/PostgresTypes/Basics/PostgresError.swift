/// An error or a notice, with the fields of PostgreSQL's ErrorResponse.
package struct PostgresError: Error, Hashable, Sendable, CustomStringConvertible {
    /// The five characters of the SQLSTATE.
    package var code: String
    package var message: String
    package var detail: String?
    package var hint: String?
    /// The position in the statement, in characters, counted from 1.
    package var position: Int?
    package var severity = "ERROR"
    package var context: String?
    package var schema: String?
    package var table: String?
    package var column: String?
    package var dataType: String?
    package var constraint: String?
    package var routine: String?

    package init(_ code: String, _ message: String, detail: String? = nil, hint: String? = nil, position: Int? = nil) {
        self.code = code
        self.message = message
        self.detail = detail
        self.hint = hint
        self.position = position
    }

    /// The refusal of something that PostgreSQL accepts: "`what` is not supported".
    package static func unsupported(_ what: String, hint: String? = nil, position: Int? = nil) -> PostgresError {
        PostgresError("0A000", "\(what) is not supported", hint: hint, position: position)
    }

    /// - Parameter key: such as `Key (id)=(1)`.
    package static func duplicateKey(_ key: String?, table: String, constraint: String) -> PostgresError {
        var error = PostgresError(
            "23505", "duplicate key value violates unique constraint \"\(constraint)\"", detail: key.map { $0 + " already exists." })
        (error.schema, error.table, error.constraint) = ("public", table, constraint)
        return error
    }

    /// The same error with a position, unless it already has one.
    package func at(_ position: Int?) -> PostgresError {
        var error = self
        error.position = self.position ?? position
        return error
    }

    package var description: String { "\(code): \(message)" }

    static func invalidText(_ type: String, _ text: [UInt8], code: String = "22P02") -> PostgresError {
        PostgresError(code, "invalid input syntax for type \(type): \"\(excerpt(text))\"")
    }

    static func invalidArgument(_ message: String) -> PostgresError { PostgresError("22023", message) }
    static func outOfRange(_ type: String) -> PostgresError { PostgresError("22003", "\(type) out of range") }
    static var divisionByZero: PostgresError { PostgresError("22012", "division by zero") }

    /// The start of a client's value, for a message.
    static func excerpt(_ text: [UInt8]) -> String { String(decoding: text.prefix(200), as: UTF8.self) + (text.count > 200 ? "..." : "") }
}
