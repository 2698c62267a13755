import Glibc
import PatinaProtocol

/// A transform before compression that moves UUIDs and other long hexadecimal runs to the end of the data, at two digits per byte. The
/// format is in `Sources/Runtime/compression.md`.
///
/// The random IDs of tasks, containers and images are much of what remains of a row after zstd. zstd uses one entropy code for digits and
/// all other bytes, and needs separate matches for the text before and after an ID. Without the ID, that text is one match.
enum PackedDigits {
    /// Replaces a run, and is followed by a form byte. It never occurs in valid UTF-8.
    private static let mark: UInt8 = 0xF8
    /// A form byte is the packed length of the run, or one of these values.
    private static let markItself: UInt8 = 0
    private static let uuid: UInt8 = 1
    /// A flag in the form byte: the letters are uppercase.
    private static let capitals: UInt8 = 0x80
    /// The length limits of a run. Shorter runs are mostly numbers, whose common leading digits compress well.
    private static let leastDigits = 12
    private static let mostDigits = 254
    private static let uuidCharacters = 36

    private struct Run {
        var places: Range<Int>
        var form: UInt8
    }

    // MARK: Packing

    /// Returns nil if there is no run, or if the result would not be smaller.
    ///
    /// - Parameter scratch: a buffer at least as long as `bytes`. The result points into it.
    static func pack(_ bytes: UnsafeRawBufferPointer, into scratch: UnsafeMutableRawBufferPointer) -> UnsafeRawBufferPointer? {
        var next = run(in: bytes, from: 0)
        guard next != nil, let source = bytes.baseAddress, let target = scratch.baseAddress else { return nil }
        // The text grows from the front, and the digits from the back.
        var (read, front, back) = (0, 0, bytes.count)
        while read < bytes.count {
            let end = next?.places.lowerBound ?? bytes.count
            let plain = countBeforeMark(source + read, end - read)
            guard plain < back - front else { return nil }
            (target + front).copyMemory(from: source + read, byteCount: plain)
            (read, front) = (read + plain, front + plain)
            guard read < bytes.count else { break }
            let run = read == end ? next : nil
            let form = run?.form ?? markItself
            back -= packedBytes(of: form)
            guard front + 2 < back else { return nil }
            (scratch[front], scratch[front + 1]) = (mark, form)
            front += 2
            for place in back..<back + packedBytes(of: form) {
                if bytes[read] == UInt8(ascii: "-") { read += 1 }
                scratch[place] = value(ofDigit: bytes[read]) << 4 | value(ofDigit: bytes[read + 1])
                read += 2
            }
            if run == nil { read += 1 } else { next = Self.run(in: bytes, from: read) }
        }
        (target + front).copyMemory(from: target + back, byteCount: bytes.count - back)
        return UnsafeRawBufferPointer(rebasing: scratch[..<(front + bytes.count - back)])
    }

    /// Finds the first run at or after `start`. Every run has twelve consecutive digits, so most bytes can be skipped.
    private static func run(in bytes: UnsafeRawBufferPointer, from start: Int) -> Run? {
        var probe = start + leastDigits - 1
        while probe < bytes.count {
            var (first, end) = (probe, probe)
            if isDigit(bytes[probe]) {
                while first > probe - leastDigits + 1, isDigit(bytes[first - 1]) { first -= 1 }
                while end < min(bytes.count, first + mostDigits), isDigit(bytes[end]) { end += 1 }
            }
            if end - first >= leastDigits, let run = run(around: first..<end, in: bytes, from: start) { return run }
            probe = max(probe, end) + leastDigits
        }
        return nil
    }

    private static func run(around digits: Range<Int>, in bytes: UnsafeRawBufferPointer, from start: Int) -> Run? {
        let first = digits.lowerBound + leastDigits - uuidCharacters
        let isUUID =
            first >= start
            && (0..<uuidCharacters - leastDigits).allSatisfy {
                isDashOfUUID(at: $0) ? bytes[first + $0] == UInt8(ascii: "-") : isDigit(bytes[first + $0])
            }
        // The length prefix of a text value may look like a digit.
        let places = isUUID ? first..<first + uuidCharacters : digits.dropFirst(digits.count & 1)
        var (small, capital): (UInt8, UInt8) = (0, 0)
        for place in places {
            let isLetter = bytes[place] >> 6
            small |= isLetter & bytes[place] >> 5
            capital |= isLetter & ~(bytes[place] >> 5)
        }
        guard small != capital else { return nil }
        return Run(places: places, form: (isUUID ? uuid : UInt8(places.count / 2)) | (capital == 0 ? 0 : capitals))
    }

    // MARK: Unpacking

    /// - Returns: a prefix of `scratch`.
    /// - Throws: if the bytes are truncated, or expand beyond `scratch`.
    static func unpack(
        _ bytes: UnsafeRawBufferPointer, into scratch: UnsafeMutableRawBufferPointer
    ) throws(MalformedInput) -> UnsafeRawBufferPointer {
        var (front, back, written) = (0, bytes.count, 0)
        while front < back, let source = bytes.baseAddress, let target = scratch.baseAddress {
            let plain = countBeforeMark(source + front, back - front)
            guard plain <= scratch.count - written else { throw MalformedInput("more than \(scratch.count) bytes") }
            (target + written).copyMemory(from: source + front, byteCount: plain)
            (front, written) = (front + plain, written + plain)
            guard front < back else { break }
            guard front + 2 <= back, case let form = bytes[front + 1], case let count = packedBytes(of: form), front + 2 + count <= back
            else { throw MalformedInput("truncated: packed digits are incomplete") }
            (front, back) = (front + 2, back - count)
            let (isUUID, start) = (form & ~capitals == uuid, written)
            guard (isUUID ? uuidCharacters : max(1, 2 * count)) <= scratch.count - written else {
                throw MalformedInput("more than \(scratch.count) bytes")
            }
            if count == 0 { (scratch[written], written) = (mark, written + 1) }
            let digits: StaticString = form & capitals == 0 ? "0123456789abcdef" : "0123456789ABCDEF"
            for place in back..<back + count {
                if isUUID, isDashOfUUID(at: written - start) { (scratch[written], written) = (UInt8(ascii: "-"), written + 1) }
                (scratch[written], scratch[written + 1]) = (
                    digits.utf8Start[Int(bytes[place] >> 4)], digits.utf8Start[Int(bytes[place] & 15)]
                )
                written += 2
            }
        }
        return UnsafeRawBufferPointer(rebasing: scratch[..<written])
    }

    // MARK: Characters

    private static func packedBytes(of form: UInt8) -> Int { form & ~capitals == uuid ? 16 : Int(form & ~capitals) }

    private static func countBeforeMark(_ bytes: UnsafeRawPointer, _ count: Int) -> Int {
        memchr(bytes, CInt(mark), count).map { UnsafeRawPointer($0) - bytes } ?? count
    }

    private static func isDashOfUUID(at place: Int) -> Bool { place == 8 || place == 13 || place == 18 || place == 23 }

    /// Avoids a branch between letters and digits, which would be unpredictable.
    private static func isDigit(_ byte: UInt8) -> Bool {
        let place = byte &- UInt8(ascii: "0")
        return place < 64 && (0x007E_0000_007E_03FF as UInt64) &>> UInt64(place) & 1 == 1
    }

    private static func value(ofDigit digit: UInt8) -> UInt8 { (digit & 15) &+ 9 &* (digit >> 6) }
}
