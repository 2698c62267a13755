import PatinaCore

/// Appends JSON to a byte array. The caller writes the punctuation between values; strings and numbers are always valid.
public struct JSONWriter {
    /// What was written, as UTF-8.
    public private(set) var bytes: [UInt8] = []

    /// - Parameter capacity: the number of bytes to reserve.
    public init(capacity: Int = 0) { bytes.reserveCapacity(capacity) }

    /// Bytes that were written and not taken.
    public var count: Int { bytes.count }

    /// Returns the output and resets the writer, reserving a similar capacity up to a limit.
    public mutating func take() -> [UInt8] {
        var next: [UInt8] = []
        if bytes.count >= 4_096 { next.reserveCapacity(min(bytes.capacity, 1 << 20)) }
        swap(&next, &bytes)
        return next
    }

    /// Text that is JSON already: punctuation and literal keys.
    public mutating func raw(_ text: StaticString) {
        text.withUTF8Buffer { bytes.append(contentsOf: $0) }
    }

    /// As above, for text that was put together.
    public mutating func plain(_ text: String) { bytes.append(contentsOf: text.utf8) }

    public mutating func null() { raw("null") }

    public mutating func boolean(_ value: Bool) { raw(value ? "true" : "false") }

    public mutating func integer(_ value: Int64) {
        if value < 0 { bytes.append(UInt8(ascii: "-")) }
        integer(value.magnitude)
    }

    public mutating func integer(_ value: UInt64) {
        if value < 10 { return bytes.append(UInt8(ascii: "0") + UInt8(truncatingIfNeeded: value)) }
        // No 64-bit number has more digits.
        withUnsafeTemporaryAllocation(of: UInt8.self, capacity: 20) { digits in
            var rest = value
            var start = digits.count
            while rest > 0 {
                let (quotient, digit) = rest.quotientAndRemainder(dividingBy: 10)
                start -= 1
                digits[start] = UInt8(ascii: "0") + UInt8(truncatingIfNeeded: digit)
                rest = quotient
            }
            bytes.append(contentsOf: digits[start...])
        }
    }

    public mutating func integer(_ value: Int) { integer(Int64(value)) }

    /// Always with a fraction, so that readers can tell it from an integer; NaN and infinities, which JSON lacks, are null.
    public mutating func real(_ value: Double) {
        guard value.isFinite else { return null() }
        var text = value.description
        text.withUTF8 { text in
            let exponent = text.firstIndex(of: UInt8(ascii: "e")) ?? text.count
            let mantissa = UnsafeBufferPointer(rebasing: text[..<exponent])
            bytes.append(contentsOf: mantissa)
            if !mantissa.contains(UInt8(ascii: ".")) { raw(".0") }
            for byte in text[exponent...] where byte != UInt8(ascii: "+") { bytes.append(byte) }
        }
    }

    /// Seconds, as a real number.
    public mutating func seconds(_ duration: Duration) { real(Double(duration.nanoseconds) / 1e9) }

    /// Writes `ActorID.hexadecimal` without allocating, because every transaction response contains it.
    package mutating func actor(_ actor: ActorID) {
        withUnsafeTemporaryAllocation(of: UInt8.self, capacity: 34) { text in
            text.initialize(repeating: UInt8(ascii: "\""))
            for place in 0..<32 {
                let digit = UInt8((place < 16 ? actor.high : actor.low) >> (60 - 4 * (place % 16)) & 15)
                text[1 + place] = digit + (digit < 10 ? UInt8(ascii: "0") : UInt8(ascii: "a") - 10)
            }
            bytes.append(contentsOf: text)
        }
    }

    public mutating func string(_ text: String) {
        var text = text
        text.withUTF8 { quote($0) }
    }

    /// Text as SQLite has it: what is not UTF-8 is replaced by U+FFFD.
    public mutating func text(_ utf8: [UInt8]) { utf8.withUnsafeBytes { text($0) } }

    /// Appends UTF-8 bytes from a buffer as a JSON string.
    public mutating func text(_ utf8: UnsafeRawBufferPointer) {
        utf8.withMemoryRebound(to: UInt8.self) { text in
            // Scan without a branch per byte, because nearly all text needs no escaping.
            var special: UInt8 = 0
            for byte in text {
                let isWrittenOtherwise = byte < 0x20 || byte == UInt8(ascii: "\"") || byte == UInt8(ascii: "\\")
                special |= byte | (isWrittenOtherwise ? 0x80 : 0)
            }
            if special < 0x80 {
                bytes.append(UInt8(ascii: "\""))
                bytes.append(contentsOf: text)
                bytes.append(UInt8(ascii: "\""))
            } else if (try? UTF8Span(validating: text.span)) != nil {
                quote(text)
            } else {
                string(String(decoding: text, as: UTF8.self))
            }
        }
    }

    /// An array of numbers.
    public mutating func blob(_ value: [UInt8]) { value.withUnsafeBytes { blob($0) } }

    /// Appends a blob from a buffer.
    public mutating func blob(_ value: UnsafeRawBufferPointer) {
        bytes.append(UInt8(ascii: "["))
        for (index, byte) in value.enumerated() {
            if index > 0 { bytes.append(UInt8(ascii: ",")) }
            integer(UInt64(byte))
        }
        bytes.append(UInt8(ascii: "]"))
    }

    /// A value of SQLite: text that is not UTF-8 is repaired, blobs are arrays of numbers.
    public mutating func value(_ value: Value) {
        switch value {
        case .null: null()
        case .integer(let number): integer(number)
        case .real(let number): real(number)
        case .text(let utf8): text(utf8)
        case .blob(let data): blob(data)
        }
    }

    package mutating func blob(_ value: UnsafeRawBufferPointer, as form: BlobForm) {
        guard form == .base64 else { return blob(value) }
        raw("{\"base64\":\"")
        bytes += Base64.encoded(value)
        raw("\"}")
    }

    package mutating func value(_ value: Value, blobs form: BlobForm) {
        if case .blob(let data) = value { data.withUnsafeBytes { blob($0, as: form) } } else { self.value(value) }
    }

    /// Writes values encoded by `ValueCodec` as an array. It stops early if they are corrupted.
    public mutating func values(encoded: [UInt8]) {
        var reader = ByteReader(encoded)
        bytes.append(UInt8(ascii: "["))
        var isFirst = true
        while let tag = (try? reader.readByte()).flatMap(ValueCodec.Tag.init(rawValue:)) {
            if !isFirst { bytes.append(UInt8(ascii: ",")) }
            isFirst = false
            switch tag {
            case .null: null()
            case .integer: integer((try? reader.readSignedVarint()) ?? 0)
            case .real: real(Double(bitPattern: (try? reader.readUInt64()) ?? 0))
            case .text: ((try? reader.readBytes()) ?? []).withUnsafeBytes { text($0) }
            case .blob: ((try? reader.readBytes()) ?? []).withUnsafeBytes { blob($0) }
            }
        }
        bytes.append(UInt8(ascii: "]"))
    }

    /// An array, its elements separated by commas.
    public mutating func array<Elements: Sequence>(_ elements: Elements, _ body: (inout JSONWriter, Elements.Element) -> Void) {
        bytes.append(UInt8(ascii: "["))
        var isFirst = true
        for element in elements {
            if !isFirst { bytes.append(UInt8(ascii: ",")) }
            isFirst = false
            body(&self, element)
        }
        bytes.append(UInt8(ascii: "]"))
    }

    /// Writes an array of strings. From another module, `array` would run unspecialised and take ten times as long.
    public mutating func strings(_ texts: [String]) { array(texts) { $0.string($1) } }

    private mutating func quote(_ utf8: UnsafeBufferPointer<UInt8>) {
        bytes.append(UInt8(ascii: "\""))
        var start = 0
        for index in utf8.indices {
            let byte = utf8[index]
            guard byte < 0x20 || byte == UInt8(ascii: "\"") || byte == UInt8(ascii: "\\") else { continue }
            bytes.append(contentsOf: utf8[start..<index])
            start = index + 1
            bytes.append(UInt8(ascii: "\\"))
            switch byte {
            case 0x08: bytes.append(UInt8(ascii: "b"))
            case 0x09: bytes.append(UInt8(ascii: "t"))
            case 0x0A: bytes.append(UInt8(ascii: "n"))
            case 0x0C: bytes.append(UInt8(ascii: "f"))
            case 0x0D: bytes.append(UInt8(ascii: "r"))
            case UInt8(ascii: "\""), UInt8(ascii: "\\"): bytes.append(byte)
            default:
                raw("u00")
                bytes.append(contentsOf: hexadecimalString(CollectionOfOne(byte)).utf8)
            }
        }
        bytes.append(contentsOf: utf8[start...])
        bytes.append(UInt8(ascii: "\""))
    }
}
