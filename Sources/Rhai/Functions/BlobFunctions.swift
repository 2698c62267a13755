/// The built-in script functions for blobs.
extension NativeFunctions {
    static let blobs: [NativeFunction] =
        [
            NativeFunction("blob", .int) { count, _, call in .blob(try zeros(count.integer, 0, call)) },
            NativeFunction("blob", .int, [.int]) { count, others, call in .blob(try zeros(count.integer, others[0].integer, call)) },
            NativeFunction("len", .blob, isProperty: true) { blob, _, _ in .int(Int64(blob.bytes.count)) },
            NativeFunction("is_empty", .blob, isProperty: true) { blob, _, _ in .bool(blob.bytes.isEmpty) },
            NativeFunction("contains", .blob, [.int]) { blob, others, _ in
                .bool(blob.bytes.contains(UInt8(truncatingIfNeeded: others[0].integer)))
            },
            NativeFunction("to_array", .blob) { blob, _, call in
                try call.run.reserve(items: blob.bytes.count, call.position)
                return .array(blob.bytes.map { .int(Int64($0)) })
            },
            NativeFunction("as_string", .blob) { blob, _, _ in .string(String(decoding: blob.bytes, as: UTF8.self)) },
            NativeFunction("get", .blob, [.int]) { blob, others, _ in
                let place = clipped(blob.bytes.count, start: others[0].integer, length: 0).lowerBound
                return .int(place < blob.bytes.count ? Int64(blob.bytes[place]) : 0)
            },
            changeBytes("set", [.int, .int]) { bytes, others, _ in
                let place = clipped(bytes.count, start: others[0].integer, length: 0).lowerBound
                if place < bytes.count { bytes[place] = UInt8(truncatingIfNeeded: others[1].integer) }
                return .unit
            },
            changeBytes("push", [.int]) { bytes, others, _ in
                bytes.append(UInt8(truncatingIfNeeded: others[0].integer))
                return .unit
            },
            changeBytes("append", [[.int, .blob, .string, .character]]) { bytes, others, _ in
                switch others[0] {
                case .int(let value): bytes.append(UInt8(truncatingIfNeeded: value))
                case .blob(let more, _): bytes += more
                default: bytes += Array(others[0].text.utf8)
                }
                return .unit
            },
            changeBytes("insert", [.int, .int]) { bytes, others, _ in
                let place = clipped(bytes.count, start: others[0].integer, length: 0).lowerBound
                bytes.insert(UInt8(truncatingIfNeeded: others[1].integer), at: place)
                return .unit
            },
            changeBytes("pad", [.int, .int]) { bytes, others, call in
                let missing = max(0, others[0].integer) - Int64(bytes.count)
                if missing > 0 { bytes += try zeros(missing, others[1].integer, call) }
                return .unit
            },
            changeBytes("pop") { bytes, _, _ in .int(Int64(bytes.popLast() ?? 0)) },
            changeBytes("shift") { bytes, _, _ in .int(bytes.isEmpty ? 0 : Int64(bytes.removeFirst())) },
            changeBytes("remove", [.int]) { bytes, others, _ in
                .int(offset(others[0].integer, in: bytes.count).map { Int64(bytes.remove(at: $0)) } ?? 0)
            },
            changeBytes("clear") { bytes, _, _ in
                bytes = []
                return .unit
            },
            changeBytes("truncate", [.int]) { bytes, others, _ in
                bytes.removeLast(bytes.count - Int(min(max(0, others[0].integer), Int64(bytes.count))))
                return .unit
            },
            changeBytes("chop", [.int]) { bytes, others, _ in
                bytes.removeFirst(bytes.count - Int(min(max(0, others[0].integer), Int64(bytes.count))))
                return .unit
            },
            changeBytes("reverse") { bytes, _, _ in
                bytes.reverse()
                return .unit
            },
            changeBytes("splice", [.range, .blob]) { bytes, others, _ in
                bytes.replaceSubrange(part(bytes, [others[0]]), with: others[1].bytes)
                return .unit
            },
            changeBytes("splice", [.int, .int, .blob]) { bytes, others, _ in
                bytes.replaceSubrange(part(bytes, others), with: others[2].bytes)
                return .unit
            },
            changeBytes("split", [.int]) { bytes, others, _ in
                let start = clipped(bytes.count, start: others[0].integer, length: 0).lowerBound
                defer { bytes.removeSubrange(start...) }
                return .blob(Array(bytes[start...]))
            },
            changeBytes("extract", [.int]) { bytes, others, _ in .blob(Array(bytes[part(bytes, others)])) },
        ] + parts(at: [.range]) + parts(at: [.int, .int])

    private static func parts(at places: [ScriptKinds]) -> [NativeFunction] {
        [
            changeBytes("extract", places) { bytes, others, _ in .blob(Array(bytes[part(bytes, others)])) },
            changeBytes("drain", places) { bytes, others, _ in
                let part = part(bytes, others)
                defer { bytes.removeSubrange(part) }
                return .blob(Array(bytes[part]))
            },
            changeBytes("retain", places) { bytes, others, _ in
                let part = part(bytes, others)
                defer { bytes = Array(bytes[part]) }
                return .blob(Array(bytes[..<part.lowerBound] + bytes[part.upperBound...]))
            },
        ]
    }

    /// Numbers and texts inside of a blob: at most eight bytes of a number, and nothing outside of the blob.
    static let blobNumbers: [NativeFunction] = numbersAndTexts(at: [.range]) + numbersAndTexts(at: [.int, .int])

    private static func numbersAndTexts(at places: [ScriptKinds]) -> [NativeFunction] {
        [
            NativeFunction("parse_le_int", .blob, places) { blob, others, _ in
                .int(Int64(bitPattern: word(blob.bytes, others, isLittle: true)))
            },
            NativeFunction("parse_be_int", .blob, places) { blob, others, _ in
                .int(Int64(bitPattern: word(blob.bytes, others, isLittle: false)))
            },
            NativeFunction("parse_le_float", .blob, places) { blob, others, _ in
                .float(Double(bitPattern: word(blob.bytes, others, isLittle: true)))
            },
            NativeFunction("parse_be_float", .blob, places) { blob, others, _ in
                .float(Double(bitPattern: word(blob.bytes, others, isLittle: false)))
            },
            changeBytes("write_le", places + [.number]) { bytes, others, _ in
                write(octets(others.last!, isLittle: true), into: &bytes, others)
            },
            changeBytes("write_be", places + [.number]) { bytes, others, _ in
                write(octets(others.last!, isLittle: false), into: &bytes, others)
            },
            changeBytes("write_utf8", places + [.string]) { bytes, others, _ in write(Array(others.last!.string.utf8), into: &bytes, others)
            },
            changeBytes("write_ascii", places + [.string]) { bytes, others, _ in
                write(others.last!.string.utf8.filter { $0 < 0x80 }, into: &bytes, others)
            },
        ]
    }

    private static func changeBytes(
        _ name: String, _ others: [ScriptKinds] = [],
        _ body: @escaping @Sendable (inout [UInt8], [ScriptValue], NativeCall) throws -> ScriptValue
    ) -> NativeFunction {
        NativeFunction(name, .blob, others, changes: true) { value, others, call in
            try value.changeBlob { (bytes: inout [UInt8]) throws -> ScriptValue in try body(&bytes, others, call) } ?? .unit
        }
    }

    private static func zeros(_ count: Int64, _ value: Int64, _ call: NativeCall) throws(Unwind) -> [UInt8] {
        guard count > 0 else { return [] }
        try call.run.check(items: Int(count), call.position)
        try call.run.reserve(Int(count), call.position)
        guard count <= 1 << 32 else { throw call.run.tooLarge("Size of array/BLOB", \.arraySize, call.position) }
        return Array(repeating: UInt8(truncatingIfNeeded: value), count: Int(count))
    }

    private static func part(_ bytes: [UInt8], _ arguments: [ScriptValue]) -> Range<Int> {
        let part = slice(arguments)
        return clipped(bytes.count, start: part.start, length: part.length)
    }

    private static func word(_ bytes: [UInt8], _ arguments: [ScriptValue], isLittle: Bool) -> UInt64 {
        var octets = Array(bytes[part(bytes, arguments)].prefix(8))
        octets += Array(repeating: 0, count: 8 - octets.count)
        return (isLittle ? octets.reversed() : octets).reduce(0) { $0 << 8 | UInt64($1) }
    }

    private static func octets(_ value: ScriptValue, isLittle: Bool) -> [UInt8] {
        let word: UInt64 = if case .float(let number) = value { number.bitPattern } else { UInt64(bitPattern: value.integer) }
        let octets = (0..<8).map { UInt8(truncatingIfNeeded: word >> UInt64($0 * 8)) }
        return isLittle ? octets : octets.reversed()
    }

    private static func write(_ octets: [UInt8], into bytes: inout [UInt8], _ arguments: [ScriptValue]) -> ScriptValue {
        let part = part(bytes, arguments)
        for (place, octet) in zip(part, octets) { bytes[place] = octet }
        return .unit
    }
}
