import PatinaJSON

/// Reproduces the error message that Corrosion gives for a malformed admin command: serde's text, with line and column.
struct SerdeErrorMessage {
    /// The type that serde expects at a position.
    private enum Shape {
        case unit, text, uuid
        case number(String, limit: UInt64)
        indirect case optional(Shape)
        /// The name of the variant, and its fields.
        case fields(String, KeyValuePairs<String, Shape>)
        case variants(KeyValuePairs<String, Shape>)

        static var command: Shape {
            let version = Shape.number("u64", limit: .max)
            let buffered = Shape.fields(
                "SyncCommand::ProcessBufferedChanges", ["actor_id": .uuid, "version": version, "chunk_size": .number("usize", limit: .max)])
            return .variants([
                "Ping": .unit,
                "Sync": .variants([
                    "Generate": .unit, "ReconcileGaps": .unit, "CheckBookieConsistency": .unit, "ProcessBufferedChanges": buffered,
                ]),
                "Cluster": .variants(["Rejoin": .unit, "Members": .unit, "MembershipStates": .unit, "SetId": .number("u16", limit: 65_535)]
                ),
                "Actor": .variants(["Version": .fields("ActorCommand::Version", ["actor_id": .uuid, "version": version])]),
                "Subs": .variants([
                    "Info": .fields("SubsCommand::Info", ["hash": .optional(.text), "id": .optional(.uuid)]), "List": .unit,
                ]),
                "Log": .variants(["Set": .fields("LogCommand::Set", ["filter": .text]), "Reset": .unit]),
                "Plumtree": .variants(["Stats": .unit]), "Reload": .unit, "ReloadDicts": .unit,
            ])
        }
    }

    private struct Found: Error { let words: String }

    /// The largest frame that is analyzed. Parsing each value copies the rest of the frame, and real commands are far shorter.
    private static let byteLimit = 16 << 10

    private let bytes: [UInt8]
    private var position = 0

    private init(bytes: [UInt8]) { self.bytes = bytes }

    /// Returns nil for errors that are not reproduced, such as most JSON syntax errors. The agent's own message is used for those.
    static func of(_ frame: [UInt8]) -> String? {
        guard frame.count <= byteLimit else { return nil }
        var reading = SerdeErrorMessage(bytes: frame)
        do {
            try reading.take(.command)
            return reading.peek() == nil ? nil : reading.found("trailing characters", ahead: 1).words
        } catch {
            return (error as? Found)?.words
        }
    }

    private mutating func take(_ shape: Shape) throws {
        guard let first = peek() else { throw found("EOF while parsing a value") }
        switch shape {
        case .variants(let variants): try take(oneOf: variants)
        case .optional(let inner): if first == "n" { _ = try value() } else { try take(inner) }
        case .fields(_, let fields) where first == "{": try take(fields)
        case .fields where first == "[": _ = try value()
        case .fields(let name, _): throw try mismatch("struct variant \(name)")
        case .unit: if first == "n" { _ = try value() } else { throw try mismatch("unit") }
        case .text: if first == "\"" { _ = try value() } else { throw try mismatch("a string") }
        case .uuid:
            guard first == "\"", let text = try value().string else { throw try mismatch("a UUID string") }
            guard AdminArguments.uuid(text) == nil else { return }
            let reason =
                text.allSatisfy(\.isHexDigit)
                ? "invalid length: expected length 32 for simple format, found \(text.utf8.count)" : "invalid characters or groups"
            throw found("UUID parsing failed: \(reason)")
        case .number(let name, let limit):
            let start = position
            switch first == "{" || first == "[" ? .null : try value() {
            case .unsigned(let number) where number <= limit: return
            case .integer(let number) where number >= 0 && number <= limit: return
            case .unsigned(let number): throw found("invalid value: integer `\(number)`, expected \(name)", ahead: 1)
            case .integer(let number): throw found("invalid value: integer `\(number)`, expected \(name)", ahead: 1)
            default:
                position = start
                throw try mismatch(name)
            }
        }
    }

    /// A name alone, or an object with the name as its one key.
    private mutating func take(oneOf variants: KeyValuePairs<String, Shape>) throws {
        let isObject = skip("{")
        guard peek() == "\"", let name = try value().string else { throw found("expected value", ahead: 1) }
        guard let shape = variants.first(where: { $0.key == name })?.value else {
            let names = variants.map { "`\($0.key)`" }
            let expected = names.count > 2 ? "one of " + names.joined(separator: ", ") : names.joined(separator: " or ")
            throw found("unknown variant `\(name.prefix(100))`, expected \(expected)")
        }
        guard isObject else {
            switch shape {
            case .unit: return
            case .fields: throw Found(words: "invalid type: unit variant, expected struct variant")
            default: throw Found(words: "invalid type: unit variant, expected newtype variant")
            }
        }
        guard skip(":") else { throw found("expected `:`", ahead: 1) }
        try take(shape)
        guard skip("}") else { throw peek() == nil ? found("EOF while parsing an object") : found("expected value", ahead: 1) }
    }

    private mutating func take(_ fields: KeyValuePairs<String, Shape>) throws {
        var missing = fields.filter { if case .optional = $0.value { false } else { true } }.map(\.key)
        _ = skip("{")
        while !skip("}") {
            guard let name = try value().string, skip(":") else { throw found("expected `:`", ahead: 1) }
            if let shape = fields.first(where: { $0.key == name })?.value { try take(shape) } else { _ = try value() }
            missing.removeAll { $0 == name }
            guard skip(",") || peek() == "}" else { throw found("expected `,` or `}`", ahead: 1) }
        }
        if let name = missing.first { throw found("missing field `\(name)`") }
    }

    /// The error for a value of the wrong type. Serde's position is one byte past a number, and just past the opening of an array or
    /// object.
    private mutating func mismatch(_ expected: String) throws -> Found {
        func invalid(_ what: String, ahead: Int = 0) -> Found { found("invalid type: \(what), expected \(expected)", ahead: ahead) }
        if peek() == "{" { return invalid("map", ahead: 1) }
        if peek() == "[" { return invalid("sequence", ahead: 1) }
        switch try value() {
        case .string(let text): return invalid("string \"\(text.prefix(100))\"")
        case .boolean(let value): return invalid("boolean `\(value)`")
        case .integer(let number): return invalid("integer `\(number)`", ahead: 1)
        case .unsigned(let number): return invalid("integer `\(number)`", ahead: 1)
        case .real(let number): return invalid("floating point `\(number)`", ahead: 1)
        case .null, .array, .object: return invalid("null")
        }
    }

    // MARK: Bytes

    /// The next byte that is no white space.
    private mutating func peek() -> Unicode.Scalar? {
        while position < bytes.count, " \t\r\n".utf8.contains(bytes[position]) { position += 1 }
        return position < bytes.count ? Unicode.Scalar(bytes[position]) : nil
    }

    private mutating func skip(_ mark: Unicode.Scalar) -> Bool {
        guard peek() == mark else { return false }
        position += 1
        return true
    }

    private mutating func value() throws -> JSONValue {
        var reader = JSONReader(Array(bytes[position...]))
        defer { position = min(position + reader.position, bytes.count) }
        return try JSONValue(&reader)
    }

    /// - Parameter ahead: how many bytes past `position` serde would have read.
    private func found(_ words: String, ahead: Int = 0) -> Found {
        let lines = bytes.prefix(position + ahead).split(separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false)
        return Found(words: "\(words) at line \(lines.count) column \(lines.last?.count ?? 0)")
    }
}
