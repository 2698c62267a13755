import Glibc
import Synchronization

/// Formats the `date` response header (RFC 9110, section 6.6.1) once per second for all connections.
final class DateHeader: Sendable {
    static let current = DateHeader { time(nil) }
    /// The length of the formatted date in bytes.
    static let length = 29

    private let clock: @Sendable () -> Int
    private let latest = Mutex<(second: Int, text: [UInt8])>((.min, []))

    /// - Parameter clock: seconds since 1970.
    init(_ clock: @escaping @Sendable () -> Int) { self.clock = clock }

    /// Passes the current date to `body`, which runs under a lock and must be quick.
    func withText(_ body: (UnsafeRawBufferPointer) -> Void) {
        let second = clock()
        latest.withLock { latest in
            if latest.second != second { latest = (second, Self.text(second)) }
            latest.text.withUnsafeBytes(body)
        }
    }

    /// `Sun, 06 Nov 1994 08:49:37 GMT`
    private static func text(_ second: Int) -> [UInt8] {
        var (second, parts) = (second, tm())
        gmtime_r(&second, &parts)
        func digits(_ number: CInt, _ count: Int = 2) -> String {
            let text = String(number)
            return String(repeating: "0", count: max(0, count - text.utf8.count)) + text
        }
        let day = ["Sun", "Mon", "Tue", "Wed", "Thu", "Fri", "Sat"][Int(parts.tm_wday)]
        let month = ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"][Int(parts.tm_mon)]
        let time = [parts.tm_hour, parts.tm_min, parts.tm_sec].map { digits($0) }.joined(separator: ":")
        return Array("\(day), \(digits(parts.tm_mday)) \(month) \(digits(parts.tm_year + 1_900, 4)) \(time) GMT".utf8)
    }
}
