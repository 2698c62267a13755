import PatinaPostgresSQL
import PatinaPostgresTypes
import PatinaProtocol
import PatinaStore

/// A translated statement that is ready to run.
struct PostgresPlan {
    let translated: TranslatedStatement
    private let context: FunctionContext
    private let binding: FunctionBinding?

    init(_ translated: TranslatedStatement, _ context: FunctionContext) {
        (self.translated, self.context) = (translated, context)
        let functions = StatementFunctions(translated.functions, shortcuts: translated.shortcuts, context)
        binding = translated.functions.isEmpty ? nil : FunctionBinding(functions)
    }

    /// - Parameter execute: runs SQLite's statements, and returns the rows of the last one.
    func run(_ execute: ([Statement]) throws -> QueryAnswer) throws -> QueryAnswer {
        if let error = translated.planningError { throw error }
        let statements = (translated.preceding + [translated.sql]).map {
            Statement($0, translated.bindCount == 0 ? .none : .positional([binding?.handle ?? .null]))
        }
        let columns = translated.columns ?? []
        do {
            var answer = try execute(statements).converted(columns: columns.map(\.name)) { place, value in
                if case .null = value { return .null }
                let type = columns[place].type
                return Value(postgresText: try FunctionMeter.scope(context) { try type.text(value, context) }, typeOID: type.oid)
            }
            answer.postgresTypes = columns.map(\.type.oid)
            return answer
        } catch {
            throw binding?.takeFailure() ?? error
        }
    }
}

extension Value {
    /// A field of a result in PostgreSQL's text format. It becomes a number only if that loses no digit.
    package init(postgresText field: [UInt8]?, typeOID: UInt32) {
        self = field.map(Value.text) ?? .null
        guard let field, [PostgresType.int2, .int4, .int8, .float4, .float8, .numeric].contains(where: { $0.oid == typeOID }) else {
            return
        }
        let text = String(decoding: field, as: UTF8.self)
        let digits = text.contains(".") ? text.reversed().drop { $0 == "0" }.count - 1 : text.count
        if [PostgresType.int2, .int4, .int8].contains(where: { $0.oid == typeOID }), let number = Int64(text) {
            self = .integer(number)
        } else if let number = Double(text), number.isFinite, typeOID != PostgresType.numeric.oid || digits <= 15 {
            self = .real(number)
        }
    }
}
