/// The built-in script functions for any value and for numbers.
extension NativeFunctions {
    /// Functions without arguments.
    static let withoutArguments: [String: @Sendable (NativeCall) throws -> ScriptValue] = [
        "timestamp": { .timestamp($0.run.environment.now()) },
        "E": { _ in .float(2.718281828459045) },
        "PI": { _ in .float(.pi) },
        "blob": { _ in .blob([]) },
    ]

    static let core: [NativeFunction] = [
        NativeFunction("to_string", .any) { value, _, _ in if case .string = value { value } else { .string(value.text) } },
        NativeFunction("to_debug", .any) { value, _, _ in .string(value.debugText) },
        NativeFunction("name", .function, isProperty: true) { value, _, _ in
            guard case .function(let pointer) = value else { return .unit }
            return .string(pointer.name)
        },
        NativeFunction("is_anonymous", .function, isProperty: true) { value, _, _ in
            guard case .function(let pointer) = value else { return .unit }
            return .bool(pointer.isClosure)
        },
        NativeFunction("tag", .any, isProperty: true) { _, _, _ in .int(0) },
        NativeFunction("take", .any, changes: true) { value, _, _ in
            defer { value = .unit }
            return value
        },
        NativeFunction("sleep", .number) { value, _, call in
            guard value.double > 0, value.double.isFinite else { return .unit }
            let duration = Duration.seconds(min(value.double, 1e9))
            // A sleep that would end after the time limit fails at once.
            if call.run.budget.allows(wait: duration) { call.run.environment.sleep(duration) }
            return .unit
        },
        NativeFunction("elapsed", .timestamp, isProperty: true) { value, _, call in
            guard case .timestamp(let start) = value else { return .unit }
            let now = call.run.environment.now()
            guard now >= start else { throw call.fail(.arithmetic, "Time-stamp is later than now") }
            return .float(Double(UInt64(bitPattern: now &- start)) / 1e9)
        },
        NativeFunction("parse_json", .string) { text, _, call in
            let value = try JSONTextParser.parse(text.string, call.run, call.position)
            guard case .map = value else {
                throw call.run.fail(
                    .mismatchedResult, "Output type incorrect: \(value.typeName) (expecting map)", call.position,
                    details: [("requested", .text("map")), ("actual", .text(value.typeName))])
            }
            return value
        },
    ]

    static let numbers: [NativeFunction] = [
        NativeFunction("to_hex", .int) { value, _, _ in .string(String(UInt64(bitPattern: value.integer), radix: 16)) },
        NativeFunction("to_octal", .int) { value, _, _ in .string(String(UInt64(bitPattern: value.integer), radix: 8)) },
        NativeFunction("to_binary", .int) { value, _, _ in .string(String(UInt64(bitPattern: value.integer), radix: 2)) },
        NativeFunction("abs", .int) { value, _, call in
            guard value.integer != .min else { throw call.fail(.arithmetic, "Negation overflow: -\(value.integer)") }
            return .int(abs(value.integer))
        },
        NativeFunction("sign", .int) { value, _, _ in .int(value.integer.signum()) },
        NativeFunction("is_even", .int, isProperty: true) { value, _, _ in .bool(value.integer % 2 == 0) },
        NativeFunction("is_odd", .int, isProperty: true) { value, _, _ in .bool(value.integer % 2 != 0) },
        NativeFunction("is_zero", .number, isProperty: true) { value, _, _ in .bool(value.double == 0) },
        NativeFunction("to_float", .number) { value, _, _ in .float(value.double) },
        NativeFunction("to_int", .int) { value, _, _ in value },
        NativeFunction("to_int", .character) { value, _, _ in
            guard case .character(let character) = value else { return .unit }
            return .int(Int64(character.value))
        },
        NativeFunction("parse_int", .string) { text, _, call in .int(try parse(text.string, radix: 10, call)) },
        NativeFunction("parse_int", .string, [.int]) { text, others, call in
            guard (2...36).contains(others[0].integer) else { throw call.fail(.arithmetic, "Invalid radix: '\(others[0].integer)'") }
            return .int(try parse(text.string, radix: Int(others[0].integer), call))
        },
        NativeFunction("max", .int, [.int]) { value, others, _ in .int(max(value.integer, others[0].integer)) },
        NativeFunction("min", .int, [.int]) { value, others, _ in .int(min(value.integer, others[0].integer)) },
        NativeFunction("max", .number, [.number]) { value, others, _ in
            .float(value.double >= others[0].double ? value.double : others[0].double)
        },
        NativeFunction("min", .number, [.number]) { value, others, _ in
            .float(value.double <= others[0].double ? value.double : others[0].double)
        },
    ]

    private static func parse(_ text: String, radix: Int, _ call: NativeCall) throws(Unwind) -> Int64 {
        let trimmed = text.trimmed()
        if let value = Int64(trimmed, radix: radix) { return value }
        let digits = trimmed.drop { $0 == "-" || $0 == "+" }
        let areDigits =
            !digits.isEmpty && trimmed.count - digits.count <= 1
            && digits.allSatisfy { digit in digit.isASCII && (digit.isHexDigit || digit.isLetter) && Int(String(digit), radix: radix) != nil
            }
        let reason =
            trimmed.isEmpty
            ? "cannot parse integer from empty string"
            : !areDigits
                ? "invalid digit found in string"
                : trimmed.hasPrefix("-") ? "number too small to fit in target type" : "number too large to fit in target type"
        throw call.fail(.arithmetic, "Error parsing integer number '\(text)': \(reason)")
    }
}
