/// Recognises canonical spellings in borrowed bytes. It may reject a rare canonical text, but never accepts another one.
struct CanonicalScanner {
    /// These are well within `PostgresValueLimits`, which the general parsers enforce for larger values.
    private static let (maximumDigits, maximumDepth, maximumDocumentBytes) = (64, 16, 1 << 20)

    private let bytes: UnsafeRawBufferPointer
    private var offset = 0

    init(_ bytes: UnsafeRawBufferPointer) { self.bytes = bytes }

    var isAtEnd: Bool { offset == bytes.count }
    @inline(__always) private var next: UInt8 { offset < bytes.count ? bytes[offset] : 0 }

    @inline(__always)
    private mutating func skip(_ character: Unicode.Scalar) -> Bool {
        guard next == UInt8(ascii: character) else { return false }
        offset &+= 1
        return true
    }

    @inline(__always)
    mutating func skip(word: StaticString) -> Bool {
        let count = word.utf8CodeUnitCount
        guard count <= bytes.count - offset else { return false }
        for index in 0..<count where bytes[offset &+ index] != word.utf8Start[index] { return false }
        offset += count
        return true
    }

    // MARK: Whole texts

    /// Whether the bytes are UTF-8 without NUL.
    var isValidText: Bool {
        var start = 0
        while start &+ 8 <= bytes.count {
            let word = bytes.loadUnaligned(fromByteOffset: start, as: UInt64.self)
            // The subtraction sets the high bit of a NUL.
            guard (word | (word &- 0x0101_0101_0101_0101)) & 0x8080_8080_8080_8080 == 0 else { break }
            start &+= 8
        }
        while start < bytes.count, bytes[start] &- 1 < 127 { start &+= 1 }
        if start == bytes.count { return true }
        let rest = UnsafeRawBufferPointer(rebasing: bytes[start...])
        return !rest.contains(0) && !transcode(rest.makeIterator(), from: UTF8.self, to: UTF8.self, stoppingOnError: true) { _ in }
    }

    var isUUID: Bool {
        guard bytes.count == 36 else { return false }
        var digits = 0
        for index in 0..<36 { digits &+= (bytes[index] &- 48 < 10 ? 1 : 0) &+ (bytes[index] &- 97 < 6 ? 1 : 0) }
        let hyphen = UInt8(ascii: "-")
        return digits == 32 && bytes[8] == hyphen && bytes[13] == hyphen && bytes[18] == hyphen && bytes[23] == hyphen
    }

    // MARK: Numbers and times

    /// Reads a finite numeric, and returns how many digits it has before and after the point.
    mutating func decimal() -> (whole: Int, fraction: Int)? {
        let isNegative = skip("-")
        let (start, first) = (offset, next)
        let whole = skipDigits()
        let hasPoint = skip(".")
        let fraction = skipDigits()
        guard whole > 0, whole == 1 || first != 48, hasPoint == (fraction > 0), whole + fraction <= Self.maximumDigits else { return nil }
        // Zero has no sign.
        return !isNegative || bytes[start..<offset].contains { $0 > 48 } ? (whole, fraction) : nil
    }

    private mutating func skipDigits() -> Int {
        let start = offset
        while next.isDigit { offset &+= 1 }
        return offset - start
    }

    @inline(__always)
    private mutating func twoDigits() -> Int64? {
        guard offset &+ 2 <= bytes.count else { return nil }
        let (tens, ones) = (bytes[offset] &- 48, bytes[offset &+ 1] &- 48)
        offset &+= 2
        return tens < 10 && ones < 10 ? Int64(tens &* 10 &+ ones) : nil
    }

    mutating func date() -> Int64? {
        guard let century = twoDigits(), let year = twoDigits(), skip("-"), let month = twoDigits(), skip("-"), let day = twoDigits()
        else { return nil }
        let date = CivilDate(century * 100 + year, month, day)
        return date.year > 0 && date.isValid ? date.days : nil
    }

    mutating func time() -> Int64? {
        guard let hour = twoDigits(), skip(":"), let minute = twoDigits(), skip(":"), let second = twoDigits(), hour < 24, minute < 60,
            second < 60
        else { return nil }
        var time: Int64 = hour * 3600 + minute * 60 + second
        guard skip(".") else { return time * 1_000_000 }
        guard next.isDigit else { return nil }
        for _ in 0..<6 {
            time *= 10
            guard next.isDigit else { continue }
            time += Int64(next - 48)
            offset += 1
        }
        return time
    }

    mutating func timestamp() -> Int64? {
        guard let days = date(), skip(" "), let time = time() else { return nil }
        return days * CivilDate.microsecondsPerDay + time
    }

    // MARK: jsonb

    /// Skips a value that is spelled as `PostgresJSON.canonical` spells it. It does not check the encoding.
    mutating func skipDocument(depth: Int = 0) -> Bool {
        guard depth < Self.maximumDepth, bytes.count <= Self.maximumDocumentBytes else { return false }
        if skip("\"") { return skipRestOfString() }
        if skip("{") { return skip("}") || skipMembers(depth: depth + 1) }
        guard skip("[") else { return skip(word: "true") || skip(word: "false") || skip(word: "null") || decimal() != nil }
        if skip("]") { return true }
        repeat {
            guard skipDocument(depth: depth + 1) else { return false }
        } while skip(word: ", ")
        return skip("]")
    }

    private mutating func skipMembers(depth: Int) -> Bool {
        var previous: Range<Int>?
        repeat {
            guard skip("\"") else { return false }
            let key = skipUnescaped()
            if let previous, previous.count >= key.count {
                guard previous.count == key.count, bytes[previous].lexicographicallyPrecedes(bytes[key]) else { return false }
            }
            guard skip(word: "\": "), skipDocument(depth: depth) else { return false }
            previous = key
        } while skip(word: ", ")
        return skip("}")
    }

    private mutating func skipRestOfString() -> Bool {
        while true {
            _ = skipUnescaped()
            guard skip("\\") else { return skip("\"") }
            guard skip("\"") || skip("\\") || skip("n") || skip("r") || skip("t") else { return false }
        }
    }

    private mutating func skipUnescaped() -> Range<Int> {
        let start = offset
        while next >= 32, next != UInt8(ascii: "\""), next != UInt8(ascii: "\\") { offset &+= 1 }
        return start..<offset
    }
}
