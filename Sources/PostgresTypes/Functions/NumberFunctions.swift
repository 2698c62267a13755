import Glibc
import PatinaCore
import PatinaSQLite

/// Arithmetic and the mathematical functions.
enum NumberFunctions {
    static func add(to library: inout FunctionLibrary) {
        for type in ["int2", "int4", "int8"] { addIntegers(type, to: &library) }
        addFloats(to: &library)
        addNumerics(to: &library)
    }

    private static func divisor(_ first: Int128, _ second: Int128) -> Int128 { second == 0 ? abs(first) : divisor(second, first % second) }

    private static func addIntegers(_ type: String, to library: inout FunctionLibrary) {
        func add(_ signature: String, _ compute: @escaping @Sendable (Int128, Int128) throws -> Int128) {
            library.add(signature) { call in
                let result = try compute(Int128(call.integer(0)), call.count > 1 ? Int128(call.integer(1)) : 0)
                guard let number = Int64(exactly: result) else { throw PostgresError.outOfRange("\(call.resultType)") }
                return try call.resultType.checked(number)
            }
        }
        let (unary, binary) = ("(\(type)) \(type)", "(\(type), \(type)) \(type)")
        add("+\(binary);+\(unary)") { $0 + $1 }
        add("-\(binary)") { $0 - $1 }
        add("*\(binary)") { $0 * $1 }
        add("/\(binary)") { if $1 == 0 { throw PostgresError.divisionByZero } else { $0 / $1 } }
        add("%\(binary);mod\(binary)") { if $1 == 0 { throw PostgresError.divisionByZero } else { $0 % $1 } }
        add("&\(binary)") { $0 & $1 }
        add("|\(binary)") { $0 | $1 }
        add("#\(binary)") { $0 ^ $1 }
        add("-\(unary)") { number, _ in -number }
        add("~\(unary)") { number, _ in ~number }
        add("@\(unary);abs\(unary)") { number, _ in abs(number) }
        let (bits, mask): (Int128, Int128) = type == "int8" ? (64, 63) : type == "int4" ? (32, 31) : (16, 31)
        add("<<(\(type), int4) \(type)") { ($0 << (($1 & mask) + 128 - bits)) >> (128 - bits) }
        add(">>(\(type), int4) \(type)") { $0 >> ($1 & mask) }
        guard type != "int2" else { return }
        add("gcd\(binary)") { divisor($0, $1) }
        add("lcm\(binary)") { $0 == 0 ? 0 : abs($0 / divisor($0, $1) * $1) }
        library.add("to_hex(\(type)) text") {
            .text(String(UInt64(truncatingIfNeeded: try $0.integer(0)) & (.max >> UInt64(64 - bits)), radix: 16))
        }
    }

    private static func addFloats(to library: inout FunctionLibrary) {
        func arithmetic(_ name: String, _ compute: @escaping @Sendable (Double, Double) throws -> (result: Double, mayBeZero: Bool)) {
            let pairs = ["(float4, float4) float4", "(float4, float8) float8", "(float8, float4) float8", "(float8, float8) float8"]
            library.add(pairs.map { name + $0 }.joined(separator: ";")) { call in
                let (left, right) = (try call.double(0), try call.double(1))
                let (result, mayBeZero) = try compute(left, right)
                return try call.resultType.checked(result, mayBeInfinite: left.isInfinite || right.isInfinite, mayBeZero: mayBeZero)
            }
        }
        arithmetic("+") { ($0 + $1, true) }
        arithmetic("-") { ($0 - $1, true) }
        arithmetic("*") { ($0 * $1, $0 == 0 || $1 == 0) }
        arithmetic("/") { if $1 == 0, !$0.isNaN { throw PostgresError.divisionByZero } else { ($0 / $1, $0 == 0 || $1.isInfinite) } }
        for type in ["float4", "float8"] {
            library.add("+(\(type)) \(type)") { $0[0] }
            library.add("-(\(type)) \(type)") { .float(try -$0.double(0)) }
            library.add("@(\(type)) \(type);abs(\(type)) \(type)") { .float(abs(try $0.double(0))) }
        }
        func unary(_ names: String, overflows: Bool = true, _ compute: @escaping @Sendable (Double) throws -> Double) {
            library.add(names.split(separator: " ").map { "\($0)(float8) float8" }.joined(separator: ";")) { call in
                let number = try call.double(0)
                let result = try compute(number)
                if result.isNaN, !number.isNaN { throw PostgresError("22003", "input is out of range") }
                return try call.resultType.checked(result, mayBeInfinite: number.isInfinite || !overflows)
            }
        }
        unary("ceil ceiling") { $0.rounded(.up) }
        unary("floor") { $0.rounded(.down) }
        unary("round") { $0.rounded(.toNearestOrEven) }
        unary("trunc") { $0.rounded(.towardZero) }
        unary("sign") { $0 > 0 ? 1 : $0 < 0 ? -1 : 0 }
        unary("sqrt |/") {
            if $0 < 0 { throw PostgresError("2201F", "cannot take square root of a negative number") } else { $0.squareRoot() }
        }
        unary("cbrt ||/") { cbrt($0) }
        unary("exp") { try PostgresType.float8.checked(exp($0), mayBeInfinite: true, mayBeZero: $0.isInfinite).asDouble() }
        unary("ln") { log(try positive($0)) }
        unary("log log10") { log10(try positive($0)) }
        unary("degrees") { $0 / (Double.pi / 180) }
        unary("radians") { $0 * (Double.pi / 180) }
        unary("cot", overflows: false) { 1 / tan($0) }
        let others: [@Sendable (Double) -> Double] = [sin, cos, tan, asin, acos, atan, sinh, cosh, tanh, asinh, acosh, atanh]
        for (name, function) in zip("sin cos tan asin acos atan sinh cosh tanh asinh acosh atanh".split(separator: " "), others) {
            unary(String(name), overflows: false, function)
        }
        library.add("pi() float8") { _ in .real(.pi) }
        library.add("atan2(float8, float8) float8") { .float(atan2(try $0.double(0), try $0.double(1))) }
        library.add("random() float8 volatile") { .real(Double($0.context.random() >> 11) / Double(1 << 53)) }
        library.add("^(float8, float8) float8;power(float8, float8) float8;pow(float8, float8) float8") { call in
            let (base, power) = (try call.double(0), try call.double(1))
            if base == 0, power < 0 { throw PostgresError("2201F", "zero raised to a negative power is undefined") }
            if base < 0, !power.isNaN, power.rounded(.down) != power {
                throw PostgresError("2201F", "a negative number raised to a non-integer power yields a complex result")
            }
            let isLimit = base.isInfinite || power.isInfinite
            return try call.resultType.checked(pow(base, power), mayBeInfinite: isLimit, mayBeZero: isLimit || base == 0)
        }
    }

    private static func positive(_ number: Double) throws -> Double {
        if number <= 0 { throw PostgresError("2201E", "cannot take logarithm of \(number == 0 ? "zero" : "a negative number")") }
        return number
    }

    private static func addNumerics(to library: inout FunctionLibrary) {
        func unary(_ names: String, _ compute: @escaping @Sendable (PostgresNumeric) throws -> PostgresNumeric) {
            for name in names.split(separator: " ") { library.add("\(name)(numeric) numeric") { try compute($0.numeric(0)).value } }
        }
        func binary(_ names: String, _ compute: @escaping @Sendable (PostgresNumeric, PostgresNumeric) throws -> PostgresNumeric) {
            for name in names.split(separator: " ") {
                library.add("\(name)(numeric, numeric) numeric") { try compute($0.numeric(0), $0.numeric(1)).value }
            }
        }
        binary("+") { $0 + $1 }
        binary("-") { $0 - $1 }
        binary("*") { $0 * $1 }
        binary("/") { try $0.divided(by: $1) }
        binary("% mod") { try $0.remainder($1) }
        binary("div") { try $0.quotient($1, places: 0) }
        binary("^ power pow") { try $0.raised(to: $1) }
        binary("log") { try $1.logarithm(base: $0) }
        unary("+") { $0 }
        unary("-") { -$0 }
        unary("@ abs") { $0.absolute }
        unary("floor") { $0.floor }
        unary("ceil ceiling") { -(-$0).floor }
        unary("round") { $0.rounded(to: 0) }
        unary("trunc") { $0.truncated(to: 0) }
        unary("sign") { $0.isNaN ? $0 : PostgresNumeric($0.isZero ? 0 : $0.isNegative ? -1 : 1) }
        unary("trim_scale") { $0.trimmed }
        unary("sqrt") { try $0.squareRoot() }
        unary("exp") { try $0.exponential() }
        unary("ln") { try $0.logarithm() }
        unary("log log10") { try $0.logarithm(base: PostgresNumeric(10)) }
        library.add("round(numeric, int4) numeric") { try $0.numeric(0).rounded(to: max(-2000, min(2000, $0.int(1)))).value }
        library.add("trunc(numeric, int4) numeric") { try $0.numeric(0).truncated(to: max(-2000, min(2000, $0.int(1)))).value }
        library.add("scale(numeric) int4") { try $0.numeric(0).special == nil ? .int($0.numeric(0).scale) : .null }
        library.add("min_scale(numeric) int4") { try $0.numeric(0).special == nil ? .int($0.numeric(0).trimmed.scale) : .null }
    }
}

extension FunctionArguments {
    func numeric(_ index: Int) throws -> PostgresNumeric { try PostgresNumeric(self[index]) }
    func interval(_ index: Int) throws -> PostgresInterval { try PostgresInterval(self[index]) }
    func document(_ index: Int) throws -> PostgresJSON { try PostgresJSON(self[index]) }
    /// The argument in its text format.
    func printed(_ index: Int) throws -> [UInt8] {
        let text = try FunctionMeter.scope { try types[index].text(self[index], context) }
        try FunctionMeter.charge(text.count - self[index].contentBytes)
        return text
    }
}
