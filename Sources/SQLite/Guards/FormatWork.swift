import CSQLite
import Glibc

/// Estimates the work of a `printf` call from its actual arguments. `%.100c` appends a character 100 times, and a format of several
/// megabytes may have a million specifiers.
enum FormatWork {
    /// The fixed cost of a specifier, enough for a number with all its digits.
    private static let part = 64

    /// The work, measured in appended characters. Counting stops once it exceeds `limit`.
    ///
    /// - Parameter arguments: the format and its arguments.
    static func letters(_ arguments: UnsafeBufferPointer<OpaquePointer?>, limit: Int) -> Int {
        guard let first = arguments.first, var text = sqlite3_value_text(first) else { return 0 }
        var (letters, next) = (0, 1)
        /// Takes the argument of a `*`.
        func number() -> Int {
            defer { next += 1 }
            return next < arguments.count ? Int(Int32(truncatingIfNeeded: sqlite3_value_int64(arguments[next])).magnitude) : 0
        }
        func digits() -> Int {
            var number: UInt32 = 0
            while (48...57).contains(text[0]) {
                number = number &* 10 &+ UInt32(text[0] - 48)
                text += 1
            }
            return Int(number & 0x7FFF_FFFF)
        }
        while letters <= limit, let part = strchr(UnsafeRawPointer(text).assumingMemoryBound(to: CChar.self), 37) {
            text = UnsafePointer(UnsafeRawPointer(part).assumingMemoryBound(to: UInt8.self)) + 1
            while "-+ #!0,".utf8.contains(text[0]) { text += 1 }
            if text[0] == UInt8(ascii: "*") {
                text += 1
                _ = number()
            } else {
                _ = digits()
            }
            var precision = 0
            if text[0] == UInt8(ascii: ".") {
                text += 1
                if text[0] == UInt8(ascii: "*") {
                    text += 1
                    precision = number()
                } else {
                    precision = digits()
                }
            }
            while text[0] == UInt8(ascii: "l") { text += 1 }
            letters += Self.part
            switch text[0] {
            case 0: return letters
            case UInt8(ascii: "%"), UInt8(ascii: "n"): break
            case UInt8(ascii: "c"):
                letters += precision
                next += 1
            default: next += 1
            }
            text += 1
        }
        return letters
    }
}
