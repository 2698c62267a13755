import PatinaCore
import PatinaJSON

/// The statements in a request body.
enum StatementBody: Hashable, Sendable {
    case one(Statement)
    case list([Statement])

    /// From this blob size on, the base64 form is worth trying, although only newer agents accept it.
    private static let largeBlob = 1 << 10

    private var statements: [Statement] {
        switch self {
        case .one(let statement): [statement]
        case .list(let statements): statements
        }
    }

    /// Throws `misuse` if a parameter cannot be encoded faithfully.
    func check() throws(AgentClientError) { for statement in statements { try statement.check() } }

    var hasLargeBlob: Bool {
        func isLarge(_ value: Value) -> Bool { if case .blob(let bytes) = value { bytes.count >= Self.largeBlob } else { false } }
        return statements.contains { statement in
            switch statement.parameters {
            case .none: false
            case .positional(let values): values.contains(where: isLarge)
            case .named(let values): values.contains { isLarge($0.value) }
            }
        }
    }

    func json(blobs: BlobForm = .numbers) -> [UInt8] {
        func write(_ writer: inout JSONWriter, _ statement: Statement) {
            if blobs == .base64 { writer.typed(statement) } else { writer.statement(statement) }
        }
        var writer = JSONWriter()
        switch self {
        case .one(let statement): write(&writer, statement)
        case .list(let statements): writer.array(statements, write)
        }
        return writer.bytes
    }
}
