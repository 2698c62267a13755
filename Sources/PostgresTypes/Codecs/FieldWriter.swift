import PatinaCore
import PatinaSQLite

/// Writes common working forms in a client's format, into memory that the caller has reserved.
///
/// It is a shortcut for `PostgresType.text` and `binary`, which define the result, and which handle every value that it declines.
struct FieldWriter {
    enum Format {
        /// The working form's own bytes.
        case verbatim
        case bool, integer, float4, float8, bytea, date, time, timestamp, timestamptz
        case binaryBool, binary16, binary32, binary64, binaryFloat8, binaryNumeric, binaryUUID, binaryJSONB
        /// The type has no shortcut.
        case other

        init(text type: PostgresType) {
            switch type.kind {
            case .numeric, .text, .uuid, .json, .jsonb, .inet, .enumeration: self = .verbatim
            case .bool: self = .bool
            case .integer, .oid: self = .integer
            case .float: self = type.isSingle ? .float4 : .float8
            case .bytea: self = .bytea
            case .date: self = .date
            case .time: self = .time
            case .timestamp: self = .timestamp
            case .timestamptz: self = .timestamptz
            default: self = .other
            }
        }

        init(binary type: PostgresType) {
            switch type.kind {
            case .text where type.oid != PostgresType.char.oid, .bytea, .interval, .json, .enumeration: self = .verbatim
            case .bool: self = .binaryBool
            case .integer: self = type.length == 2 ? .binary16 : type.length == 4 ? .binary32 : .binary64
            case .float where !type.isSingle: self = .binaryFloat8
            case .numeric: self = .binaryNumeric
            case .uuid: self = .binaryUUID
            case .jsonb: self = .binaryJSONB
            case .date: self = .binary32
            case .time, .timestamp, .timestamptz: self = .binary64
            default: self = .other
            }
        }
    }

    /// The days since 2000 whose year is between 1 and 9999 in every time zone.
    private static var ordinaryDays: ClosedRange<Int64> { -730_000...2_921_000 }
    /// Longer values take the general path, which charges their text to the statement.
    private static let maximumHexadecimalBytes = 4 << 10

    var end: UnsafeMutablePointer<UInt8>

    /// An upper bound for what `write` needs.
    @inline(__always)
    static func room(for value: Cell) -> Int {
        switch value {
        case .text(let bytes): 64 + bytes.count
        case .blob(let bytes): 64 + bytes.count + min(bytes.count, maximumHexadecimalBytes)
        case .null, .integer, .real: 64
        }
    }

    /// Returns false if it declines the value. What it has written is then meaningless.
    @inline(__always)
    mutating func write(_ value: Cell, as format: Format, _ context: FunctionContext) -> Bool {
        switch (format, value) {
        case (.verbatim, .text(let bytes)), (.verbatim, .blob(let bytes)): put(bytes: bytes)
        case (.bool, .integer(let number)): put(number == 0 ? "f" : "t")
        case (.integer, .integer(let number)):
            if number < 0 { put("-") }
            put(decimal: number.magnitude)
        case (.float4, .real(let number)), (.float8, .real(let number)):
            return context.settings.extraFloatDigits > 0 && put(shortest: number, isSingle: format == .float4)
        case (.bytea, .blob(let bytes)) where bytes.count <= Self.maximumHexadecimalBytes && !context.settings.escapesBytea:
            put(hexadecimal: bytes)
        case (.date, .integer(let days)) where Self.ordinaryDays.contains(days): put(date: days)
        case (.time, .integer(let time)) where time >= 0 && time <= CivilDate.microsecondsPerDay: put(time: UInt64(time))
        case (.timestamp, .integer(let time)) where Self.isOrdinary(time): put(timestamp: time)
        case (.timestamptz, .integer(let time)) where Self.isOrdinary(time):
            return put(timestamp: time, offset: context.settings.timeZone.period(at: time).offset)
        case (.binaryBool, .integer(let number)): put(bigEndian: UInt8(number == 0 ? 0 : 1))
        case (.binary16, .integer(let number)) where Int16(exactly: number) != nil: put(bigEndian: Int16(number))
        case (.binary32, .integer(let number)) where Int32(exactly: number) != nil: put(bigEndian: Int32(number))
        case (.binary64, .integer(let number)): put(bigEndian: number)
        case (.binaryFloat8, .real(let number)): put(bigEndian: number.bitPattern)
        case (.binaryNumeric, .text(let text)): return put(numeric: text)
        case (.binaryUUID, .text(let text)) where CanonicalScanner(text).isUUID: put(uuid: text)
        case (.binaryJSONB, .text(let text)):
            put(bigEndian: UInt8(1))
            put(bytes: text)
        default: return false
        }
        return true
    }

    // MARK: Bytes and numbers

    @inline(__always)
    mutating func put(_ character: Unicode.Scalar) { put(bigEndian: UInt8(ascii: character)) }

    @inline(__always)
    mutating func put<Number: FixedWidthInteger & BitwiseCopyable>(bigEndian number: Number) {
        UnsafeMutableRawPointer(end).storeBytes(of: number.bigEndian, as: Number.self)
        end += MemoryLayout<Number>.size
    }

    mutating func put(bytes: UnsafeRawBufferPointer) {
        UnsafeMutableRawBufferPointer(start: end, count: bytes.count).copyMemory(from: bytes)
        end += bytes.count
    }

    mutating func put(decimal number: UInt64) {
        var (width, rest) = (1, number)
        while rest >= 10 { (width, rest) = (width &+ 1, rest / 10) }
        put(decimal: number, width: width)
    }

    @inline(__always)
    mutating func put(decimal number: UInt64, width: Int) {
        var (index, rest) = (width, number)
        while index > 0 {
            index &-= 1
            end[index] = 48 &+ UInt8(truncatingIfNeeded: rest % 10)
            rest /= 10
        }
        end += width
    }

    private mutating func put(shortest number: Double, isSingle: Bool) -> Bool {
        // In this range, neither Swift nor PostgreSQL uses an exponent.
        guard number == 0 || abs(number) >= 0.001 && abs(number) < (isSingle ? 999_999 : 1e15) else { return false }
        var text = isSingle ? Float(number).description : number.description
        text.withUTF8 { put(bytes: UnsafeRawBufferPointer($0)) }
        if end[-2] == UInt8(ascii: "."), end[-1] == 48 { end -= 2 }
        return true
    }

    private mutating func put(hexadecimal bytes: UnsafeRawBufferPointer) {
        func digit(_ value: UInt8) -> UInt8 { value + (value < 10 ? 48 : 87) }
        put("\\")
        put("x")
        for byte in bytes {
            put(bigEndian: digit(byte >> 4))
            put(bigEndian: digit(byte & 15))
        }
    }

    private mutating func put(uuid text: UnsafeRawBufferPointer) {
        func value(_ digit: UInt8) -> UInt8 { digit &- (digit < 97 ? 48 : 87) }
        var index = 0
        while index < text.count {
            if text[index] == UInt8(ascii: "-") { index += 1 }
            put(bigEndian: value(text[index]) << 4 | value(text[index + 1]))
            index += 2
        }
    }

    /// A header, and the digits in groups of four on either side of the point, without the groups of zeros at both ends.
    private mutating func put(numeric text: UnsafeRawBufferPointer) -> Bool {
        var scanner = CanonicalScanner(text)
        guard let (whole, fraction) = scanner.decimal(), scanner.isAtEnd else { return false }
        let sign = text[0] == UInt8(ascii: "-") ? 1 : 0
        func group(_ weight: Int) -> UInt16 {
            let start = sign + whole - 4 * (weight + 1) + (weight < 0 ? 1 : 0)
            var value: UInt16 = 0
            for index in start..<start + 4 { value = value * 10 + (index >= sign && index < text.count ? UInt16(text[index] - 48) : 0) }
            return value
        }
        var (high, low) = ((whole - 1) / 4, -((fraction + 3) / 4))
        while high >= low, group(high) == 0 { high -= 1 }
        while low < high, group(low) == 0 { low += 1 }
        put(bigEndian: Int16(high - low + 1))
        put(bigEndian: Int16(high < low ? 0 : high))
        put(bigEndian: Int16(sign * 0x4000))
        put(bigEndian: Int16(fraction))
        for weight in stride(from: high, through: low, by: -1) { put(bigEndian: group(weight)) }
        return true
    }

    // MARK: Times

    private static func isOrdinary(_ time: Int64) -> Bool { ordinaryDays.contains(time / CivilDate.microsecondsPerDay) }

    private mutating func put(date days: Int64) {
        let date = CivilDate(days: days)
        put(decimal: date.year.magnitude, width: 4)
        put("-")
        put(decimal: date.month.magnitude, width: 2)
        put("-")
        put(decimal: date.day.magnitude, width: 2)
    }

    private mutating func put(time: UInt64) {
        let (seconds, fraction) = time.quotientAndRemainder(dividingBy: 1_000_000)
        put(decimal: seconds / 3600, width: 2)
        put(":")
        put(decimal: seconds / 60 % 60, width: 2)
        put(":")
        put(decimal: seconds % 60, width: 2)
        guard fraction > 0 else { return }
        put(".")
        put(decimal: fraction, width: 6)
        while end[-1] == 48 { end -= 1 }
    }

    private mutating func put(timestamp: Int64) {
        let (days, time) = timestamp.floored(by: CivilDate.microsecondsPerDay)
        put(date: days)
        put(" ")
        put(time: time.magnitude)
    }

    private mutating func put(timestamp: Int64, offset: Int64) -> Bool {
        guard offset % 60 == 0, offset.magnitude < 86_400 else { return false }
        put(timestamp: timestamp + offset * 1_000_000)
        put(offset < 0 ? "-" : "+")
        put(decimal: offset.magnitude / 3600, width: 2)
        if offset % 3600 != 0 {
            put(":")
            put(decimal: offset.magnitude / 60 % 60, width: 2)
        }
        return true
    }
}
