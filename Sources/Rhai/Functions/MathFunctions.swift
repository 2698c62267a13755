import Glibc

/// The built-in mathematical script functions.
extension NativeFunctions {
    private static let functions: [(String, @Sendable (Double) -> Double)] = [
        ("sin", { sin($0) }), ("cos", { cos($0) }), ("tan", { tan($0) }), ("sinh", { sinh($0) }), ("cosh", { cosh($0) }),
        ("tanh", { tanh($0) }), ("asin", { asin($0) }), ("acos", { acos($0) }), ("atan", { atan($0) }), ("asinh", { asinh($0) }),
        ("acosh", { acosh($0) }), ("atanh", { atanh($0) }), ("sqrt", { $0.squareRoot() }), ("exp", { exp($0) }), ("ln", { log($0) }),
        ("log", { log10($0) }), ("to_radians", { $0 * (.pi / 180) }), ("to_degrees", { $0 * (180 / .pi) }), ("abs", { $0.magnitude }),
    ]

    /// The functions that can be read like properties.
    private static let properties: [(String, @Sendable (Double) -> Double)] = [
        ("floor", { $0.rounded(.down) }), ("ceiling", { $0.rounded(.up) }), ("round", { $0.rounded(.toNearestOrAwayFromZero) }),
        ("int", { $0.rounded(.towardZero) }), ("fraction", { $0 - $0.rounded(.towardZero) }),
    ]

    static let mathematics: [NativeFunction] =
        functions.map { plain($0.0, $0.1) } + properties.map { plain($0.0, $0.1, isProperty: true) } + numberTests

    private static let numberTests: [NativeFunction] = [
        NativeFunction("atan", .float, [.float]) { value, others, _ in .float(atan2(value.double, others[0].double)) },
        NativeFunction("hypot", .float, [.float]) { value, others, _ in .float(hypot(value.double, others[0].double)) },
        NativeFunction("log", .float, [.float]) { value, others, _ in .float(log(value.double) / log(others[0].double)) },
        NativeFunction("sign", .float) { value, _, _ in .int(value.double > 0 ? 1 : value.double < 0 ? -1 : 0) },
        NativeFunction("is_nan", .float, isProperty: true) { value, _, _ in .bool(value.double.isNaN) },
        NativeFunction("is_finite", .float, isProperty: true) { value, _, _ in .bool(value.double.isFinite) },
        NativeFunction("is_infinite", .float, isProperty: true) { value, _, _ in .bool(value.double.isInfinite) },
        NativeFunction("to_int", .float) { value, _, call in
            let number = value.double
            guard number.magnitude <= 9_223_372_036_854_775_808 || number.isNaN else {
                throw call.fail(.arithmetic, "Integer overflow: to_int(\(FloatText(number).plain))")
            }
            return .int(number.isNaN ? 0 : number >= 9_223_372_036_854_775_808 ? .max : Int64(number))
        },
        NativeFunction("parse_float", .string) { text, _, call in
            let trimmed = text.string.trimmed()
            if let value = number(trimmed) { return .float(value) }
            let reason = trimmed.isEmpty ? "cannot parse float from empty string" : "invalid float literal"
            throw call.fail(.arithmetic, "Error parsing floating-point number '\(text.string)': \(reason)")
        },
    ]

    private static func plain(_ name: String, _ function: @escaping @Sendable (Double) -> Double, isProperty: Bool = false)
        -> NativeFunction
    {
        NativeFunction(name, .float, isProperty: isProperty) { value, _, _ in .float(function(value.double)) }
    }

    /// Accepts only decimal numbers and the three special values. Swift's parser would accept more.
    private static func number(_ text: String) -> Double? {
        let word = text.drop { $0 == "-" || $0 == "+" }.lowercased()
        let isSpecial = ["inf", "infinity", "nan"].contains(word)
        guard isSpecial || text.utf8.allSatisfy({ (0x30...0x39).contains($0) || "+-.eE".utf8.contains($0) }) else { return nil }
        return Double(text)
    }
}
