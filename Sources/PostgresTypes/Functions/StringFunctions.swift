import CSQLite
import Glibc
import PatinaCore
import PatinaJSON

/// The functions of text and bytea.
enum StringFunctions {
    static func add(to library: inout FunctionLibrary) {
        addBasics(to: &library)
        addParts(to: &library)
        addSearches(to: &library)
        addQuoting(to: &library)
        addEncodings(to: &library)
    }

    /// A text or a bytea, as the result type requires.
    static func result(_ bytes: [UInt8], _ call: FunctionArguments) throws -> Value {
        try PostgresValueLimits.check(bytes: bytes.count)
        return call.resultType == .bytea ? .blob(bytes) : .text(bytes)
    }

    static func joined(_ parts: [[UInt8]], separator: [UInt8] = []) throws -> Value {
        try PostgresValueLimits.check(bytes: parts.reduce(-separator.count) { $0 + $1.count + separator.count })
        return .text(Array(parts.joined(separator: separator)))
    }

    /// The C library's search takes linear time.
    private static func find(_ needle: [UInt8], in text: [UInt8], from start: Int = 0) -> Int? {
        if needle.isEmpty { return start }
        return text.withUnsafeBytes { bytes in
            guard let base = bytes.baseAddress, let found = memmem(base + start, bytes.count - start, needle, needle.count) else {
                return nil
            }
            return UnsafeRawPointer(found) - base
        }
    }

    static func split(_ text: [UInt8], at separator: [UInt8]) throws -> [[UInt8]] {
        var (parts, start): ([[UInt8]], Int) = ([], 0)
        while !separator.isEmpty, let end = find(separator, in: text, from: start) {
            try FunctionMeter.charge(48 + end - start)
            parts.append(Array(text[start..<end]))
            try PostgresValueLimits.check(elements: parts.count)
            start = end + separator.count
        }
        return parts + [Array(text[start...])]
    }

    private static func addBasics(to library: inout FunctionLibrary) {
        library.add("||(text, text) text;||(bytea, bytea) bytea;textcat(text, text) text") { try result($0.bytes(0) + $0.bytes(1), $0) }
        library.add("||(anynonarray, text) text stable;||(text, anynonarray) text stable") { call in
            try joined((0...1).map { try call.types[$0].convert(call[$0], to: .text, call.context).asBytes() })
        }
        library.add("concat(any...) text stable lax") { call in
            try joined(call.values.indices.filter { !call[$0].isSQLNull }.map(call.printed))
        }
        library.add("concat_ws(text, any...) text stable lax") { call in
            call[0].isSQLNull
                ? .null : try joined((1..<call.count).filter { !call[$0].isSQLNull }.map(call.printed), separator: call.bytes(0))
        }
        for name in ["length", "char_length", "character_length"] {
            library.add("\(name)(text) int4") { .int(try $0.bytes(0).characterCount) }
            library.add("\(name)(bpchar) int4") { .int(try $0.bytes(0).withoutPadding.characterCount) }
        }
        library.add("length(bytea) int4;octet_length(bytea) int4;octet_length(text) int4;octet_length(bpchar) int4") {
            .int(try $0.bytes(0).count)
        }
        library.add("bit_length(text) int4;bit_length(bytea) int4") { .int(try $0.bytes(0).count * 8) }
        library.add("lower(text) text") { .text([UInt8](scalars: try $0.bytes(0).scalars.lazy.map(\.lowercase))) }
        library.add("upper(text) text") { .text([UInt8](scalars: try $0.bytes(0).scalars.lazy.map(\.uppercase))) }
        library.add("initcap(text) text") { call in
            let text = try call.bytes(0)
            return .text(
                [UInt8](scalars: zip(([32] + text).scalars, text.scalars).lazy.map { $0.isAlphanumeric ? $1.lowercase : $1.uppercase }))
        }
        library.add("reverse(text) text") { .text([UInt8](scalars: try $0.bytes(0).scalars.reversed())) }
        library.add("ascii(text) int4") { .integer(Int64(try $0.bytes(0).prefix(4).string.unicodeScalars.first?.value ?? 0)) }
        library.add("chr(int4) text") { call in
            let code = try call.int(0)
            guard code > 0, let scalar = Unicode.Scalar(code) else {
                throw PostgresError(code < 0 ? "22023" : "54000", "requested character not valid for encoding: \(code)")
            }
            return .text(Array(scalar.utf8))
        }
        library.add("repeat(text, int4) text") { call in
            let (text, count) = (try call.bytes(0), max(0, try call.int(1)))
            try PostgresValueLimits.check(bytes: text.count * count)
            return .text(text.repeated(count))
        }
    }

    /// The part from the position `start`, counted from 1, in the characters of a text or the bytes of a bytea.
    private static func substring(_ call: FunctionArguments, from start: Int, count: Int? = nil) throws -> [UInt8] {
        guard count ?? 0 >= 0 else { throw PostgresError("22011", "negative substring length not allowed") }
        let (text, skipped) = (try call.bytes(0), max(0, start - 1))
        let kept = count.map { max(0, start - 1 + $0 - skipped) } ?? .max
        if call.types[0] == .bytea { return Array(text.dropFirst(skipped).prefix(kept)) }
        let first = text.offset(after: skipped)
        return Array(text[first..<text.offset(after: kept, from: first)])
    }

    private static func addParts(to library: inout FunctionLibrary) {
        for type in ["text", "bytea"] {
            library.add("substr(\(type), int4, int4?) \(type);substring(\(type), int4, int4?) \(type)") {
                try result(substring($0, from: $0.int(1), count: $0.count > 2 ? $0.int(2) : nil), $0)
            }
            library.add("overlay(\(type), \(type), int4, int4?) \(type)") { call in
                let (new, start) = (try call.bytes(1), try call.int(2))
                let count = call.count > 3 ? try call.int(3) : type == "text" ? new.characterCount : new.count
                _ = try PostgresType.int4.checked(Int64(start + count))
                return try result(substring(call, from: 1, count: start - 1) + new + substring(call, from: start + count), call)
            }
        }
        library.add("left(text, int4) text") { call in
            let (text, count) = (try call.bytes(0), try call.int(1))
            return .text(Array(text[..<text.offset(after: count < 0 ? text.characterCount + count : count)]))
        }
        library.add("right(text, int4) text") { call in
            let (text, count) = (try call.bytes(0), try call.int(1))
            return .text(Array(text[text.offset(after: count < 0 ? -count : text.characterCount - count)...]))
        }
        for name in ["btrim", "ltrim", "rtrim"] {
            library.add("\(name)(text, text?) text") { call in
                let characters = call.count > 1 ? try call.bytes(1) : [32]
                try FunctionMeter.charge(12 * characters.count)
                let unwanted = Set(characters.scalars)
                var text = try call.bytes(0).scalars[...]
                while name != "rtrim", let first = text.first, unwanted.contains(first) { text = text.dropFirst() }
                while name != "ltrim", let last = text.last, unwanted.contains(last) { text = text.dropLast() }
                return .text([UInt8](scalars: text))
            }
        }
        for name in ["lpad", "rpad"] {
            library.add("\(name)(text, int4, text?) text") { call in
                let (width, fill) = (max(0, try call.int(1)), call.count > 2 ? try call.bytes(2) : [32])
                try PostgresValueLimits.check(bytes: width)
                let text = try substring(call, from: 1, count: width)
                guard fill.characterCount > 0 else { return try result(text, call) }
                let (times, rest) = max(0, width - text.characterCount).quotientAndRemainder(dividingBy: fill.characterCount)
                try PostgresValueLimits.check(bytes: times * fill.count)
                let padding = fill.repeated(times) + fill[..<fill.offset(after: rest)]
                return try result(name == "lpad" ? padding + text : text + padding, call)
            }
        }
        library.add("get_byte(bytea, int4) int4") { call in
            let (bytes, index) = (try call.bytes(0), try call.int(1))
            guard bytes.indices.contains(index) else {
                throw PostgresError("2202E", "index \(index) out of valid range, 0..\(bytes.count - 1)")
            }
            return .int(Int(bytes[index]))
        }
    }

    private static func addSearches(to library: inout FunctionLibrary) {
        library.add("strpos(text, text) int4;position(text, text) int4;position(bytea, bytea) int4") { call in
            let text = try call.bytes(0)
            return .int(find(try call.bytes(1), in: text).map { (call.types[0] == .bytea ? $0 : text[..<$0].characterCount) + 1 } ?? 0)
        }
        library.add("starts_with(text, text) bool;^@(text, text) bool") { .boolean(try $0.bytes(0).starts(with: $0.bytes(1))) }
        library.add("replace(text, text, text) text") { try joined(split($0.bytes(0), at: $0.bytes(1)), separator: $0.bytes(2)) }
        library.add("split_part(text, text, int4) text") { call in
            let (parts, position) = (try split(call.bytes(0), at: call.bytes(1)), try call.int(2))
            guard position != 0 else { throw PostgresError.invalidArgument("field position must not be zero") }
            return .text(abs(position) > parts.count ? [] : parts[position > 0 ? position - 1 : parts.count + position])
        }
        library.add("translate(text, text, text) text") { call in
            let replacements = try call.bytes(2).scalarArray()
            try FunctionMeter.charge(32 * call.bytes(1).count + (replacements.allSatisfy(\.isASCII) ? 0 : 4 * call.bytes(0).count))
            let positions = Dictionary(zip(try call.bytes(1).scalars, 0...)) { first, _ in first }
            let text = try call.bytes(0).scalars.lazy.compactMap { scalar -> Unicode.Scalar? in
                guard let index = positions[scalar] else { return scalar }
                return index < replacements.count ? replacements[index] : nil
            }
            return try result([UInt8](scalars: text), call)
        }
    }

    private static func literal(_ text: [UInt8]) -> [UInt8] {
        Array((text.contains(92) ? "E'" : "'").utf8) + text.flatMap { $0 == 39 || $0 == 92 ? [$0, $0] : [$0] } + [39]
    }

    private static func addQuoting(to library: inout FunctionLibrary) {
        library.add("quote_ident(text) text") { try result(Array(PostgresIdentifier.quoted($0.bytes(0).string).utf8), $0) }
        for type in ["text", "anyelement"] {
            library.add("quote_literal(\(type)) text stable;quote_nullable(\(type)) text stable lax") { call in
                call[0].isSQLNull
                    ? .text("NULL") : try result(literal(call.types[0].convert(call[0], to: .text, call.context).asBytes()), call)
            }
        }
        library.add("parse_ident(text, bool?) _text") { call in
            let names = try PostgresIdentifier.parts(call.bytes(0), allowsRest: call[1] == .boolean(false))
            return try PostgresArray(names.map(Value.text)).checkedValue
        }
        library.add("format(text, any?...) text stable lax") { $0[0].isSQLNull ? .null : try format($0) }
    }

    private static func format(_ call: FunctionArguments) throws -> Value {
        var (template, text, argument): (TextCursor, [UInt8], Int) = (TextCursor(try call.bytes(0)), [], 0)
        while true {
            text += template.take { $0 != ascii("%") }
            try PostgresValueLimits.check(bytes: text.count)
            guard template.skip("%") else { return .text(text) }
            if template.skip("%") {
                text.append(ascii("%"))
                continue
            }
            var width = template.number()
            argument += 1
            if let position = width, template.skip("$") { (argument, width) = (Int(position), nil) }
            let isLeft = width == nil && template.skip("-")
            width = width ?? template.number()
            let letter = template.take(atMost: 1) { _ in true }.string
            if letter == "*" { throw PostgresError.unsupported("a width of * in format()") }
            guard ["s", "I", "L"].contains(letter) else {
                throw PostgresError.invalidArgument("unrecognized format() type specifier \"\(letter)\"")
            }
            guard (1..<call.count).contains(argument) else { throw PostgresError.invalidArgument("too few arguments for format()") }
            var item = call[argument].isSQLNull ? nil : try call.printed(argument)
            if letter == "L" { item = item.map(literal) ?? Array("NULL".utf8) }
            if letter == "I" {
                guard let name = item else { throw PostgresError("22004", "null values cannot be formatted as an SQL identifier") }
                item = Array(PostgresIdentifier.quoted(name.string).utf8)
            }
            try PostgresValueLimits.check(bytes: text.count + Int(width ?? 0))
            let padding = [UInt8](repeating: 32, count: max(0, Int(width ?? 0) - (item ?? []).characterCount))
            text += isLeft ? (item ?? []) + padding : padding + (item ?? [])
        }
    }

    private static func addEncodings(to library: inout FunctionLibrary) {
        library.add("md5(text) text;md5(bytea) text") { .text(hexadecimalString(md5(try $0.bytes(0)))) }
        library.add("encode(bytea, text) text") { call in
            let bytes = try call.bytes(0)
            try FunctionMeter.reserve(4 * bytes.count)
            switch try call.string(1).lowercased() {
            case "hex": return try result(Array(hexadecimalString(bytes).utf8), call)
            case "escape": return try result(PostgresType.escaped(bytes, keeping: 1...127), call)
            case "base64":
                let lines = stride(from: 0, through: bytes.count, by: 57).map { Base64.text(Array(bytes[$0...].prefix(57))) }
                return try joined(lines.map { Array($0.utf8) }, separator: [10])
            case let name: throw PostgresError.invalidArgument("unrecognized encoding: \"\(name)\"")
            }
        }
        library.add("decode(text, text) bytea") { call in
            let text = try call.bytes(0)
            switch try call.string(1).lowercased() {
            case "hex": return .blob(try PostgresType.parseHexadecimal(text))
            case "escape" where text.starts(with: "\\x".utf8): throw PostgresError.invalidText("bytea", text)
            case "escape": return .blob(try PostgresType.parseBytes(text))
            case "base64":
                let digits = text.filter { !$0.isBlank }
                guard digits.count % 4 == 0, let bytes = Base64.decoded(digits) else {
                    throw PostgresError.invalidArgument("invalid base64 sequence")
                }
                return .blob(bytes)
            case let name: throw PostgresError.invalidArgument("unrecognized encoding: \"\(name)\"")
            }
        }
        library.add("convert_to(text, name) bytea;convert_from(bytea, name) text") { call in
            guard ["utf8", "utf-8"].contains(try call.string(1).lowercased()) else {
                throw PostgresError.unsupported("an encoding other than UTF8")
            }
            try call.bytes(0).checkEncoding()
            return try result(call.bytes(0), call)
        }
    }

    private static let sines: [UInt32] = (1...64).map { UInt32(abs(sin(Double($0))) * 4_294_967_296) }

    /// RFC 1321. GnuTLS refuses MD5 on hosts in FIPS mode, and SQL uses it only as a checksum.
    private static func md5(_ bytes: [UInt8]) -> [UInt8] {
        let shifts: [UInt32] = [7, 12, 17, 22, 5, 9, 14, 20, 4, 11, 16, 23, 6, 10, 15, 21]
        var message = bytes + [0x80] + [UInt8](repeating: 0, count: (119 - bytes.count % 64) % 64)
        message.append(bigEndian: UInt64(bytes.count * 8).byteSwapped)
        var state = SIMD4<UInt32>(0x6745_2301, 0xEFCD_AB89, 0x98BA_DCFE, 0x1032_5476)
        for block in stride(from: 0, to: message.count, by: 64) {
            var (a, b, c, d) = (state[0], state[1], state[2], state[3])
            for step in 0..<64 {
                let (mixed, index): (UInt32, Int)
                switch step / 16 {
                case 0: (mixed, index) = (b & c | ~b & d, step)
                case 1: (mixed, index) = (d & b | ~d & c, 5 * step + 1)
                case 2: (mixed, index) = (b ^ c ^ d, 3 * step + 5)
                default: (mixed, index) = (c ^ (b | ~d), 7 * step)
                }
                let word = message.withUnsafeBytes { $0.loadUnaligned(fromByteOffset: block + index % 16 * 4, as: UInt32.self) }
                let sum: UInt32 = a &+ mixed &+ sines[step] &+ UInt32(littleEndian: word)
                let shift = shifts[step / 16 * 4 + step % 4]
                let rotated: UInt32 = sum << shift | sum >> (32 - shift)
                (a, d, c, b) = (d, c, b, b &+ rotated)
            }
            state &+= SIMD4(a, b, c, d)
        }
        return (0..<4).flatMap { [UInt8](bigEndian: state[$0].byteSwapped) }
    }
}
