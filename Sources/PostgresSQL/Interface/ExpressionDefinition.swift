import PatinaPostgresTypes

/// The first argument of `ExpressionFunctions`: an expression with the types of its inputs. Its encoding is a stored format, as in
/// `numeric(10,2); integer -> numeric: (c1 * (c2)::numeric)`.
package struct ExpressionDefinition: Sendable {
    /// Every host compiles the expression, so its size is limited. SQLite passes at most 127 arguments.
    static let (maximumBytes, maximumInputs) = (32 << 10, 100)
    private static let untyped = StoredType(declared: "")

    /// The types of the columns, which `text` names with `inputName`.
    let inputs: [StoredType]
    /// The type whose stored form the expression yields. Nil for an index key.
    let result: PostgresType?
    let text: String

    package init(inputs: [StoredType], result: PostgresType?, text: String) {
        (self.inputs, self.result, self.text) = (inputs, result, text)
    }

    package static func inputName(_ index: Int) -> String { "c\(index + 1)" }

    package var encoded: String {
        func name(_ type: PostgresType) -> String { type == .bpchar ? "bpchar" : type.element == .bpchar ? "bpchar[]" : type.sqlName }
        let names = inputs.map { $0.type == .text && !$0.isStoredAsIs ? "any" : name($0.type) }
        return "\(names.joined(separator: "; ")) -> \(result.map(name) ?? "key"): \(text)"
    }

    package init(decoding encoded: String) throws {
        let malformed = PostgresError.unsupported("a stored expression of this size or with these types")
        func type(_ name: Substring) throws -> PostgresType {
            guard let type = PostgresType(sqlName: String(name)) else { throw malformed }
            return type
        }
        guard encoded.utf8.count <= Self.maximumBytes, let colon = encoded.firstIndex(of: ":") else { throw malformed }
        let sides = encoded[..<colon].split(separator: " -> ", omittingEmptySubsequences: false)
        guard sides.count == 2 else { throw malformed }
        inputs = try sides[0].split(separator: "; ").map { $0 == "any" ? Self.untyped : try Self.storage(of: type($0)) }
        result = sides[1] == "key" ? nil : try type(sides[1])
        text = String(encoded[colon...].dropFirst(2))
        guard inputs.count <= Self.maximumInputs else { throw malformed }
    }

    static func storage(of type: PostgresType) throws -> StoredType {
        StoredType(declared: try StoredType.declaration(of: type), annotated: type)
    }
}
