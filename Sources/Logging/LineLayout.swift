import Glibc
import PatinaIO
import PatinaJSON

/// Formats a record as one log line. Messages may contain untrusted text, so line breaks and terminal control codes are escaped.
struct LineLayout: Sendable {
    let format: AgentLog.Format
    let usesColors: Bool
    /// Uses Corrosion's level names.
    var isCorrosionStyle = false

    /// The finished line, its line feed included.
    func line(_ record: Logger.Record) -> [UInt8] {
        let metadata = record.metadata.sorted { $0.key < $1.key }
        var time = timespec()
        clock_gettime(CLOCK_REALTIME, &time)
        let stamp = timestamp(time)
        let name = isCorrosionStyle ? record.level.nameInCorrosion : record.level.rawValue.uppercased()
        var line: [UInt8]
        switch format {
        case .plaintext:
            let padded = String(repeating: " ", count: max(0, (isCorrosionStyle ? 5 : 8) - name.count)) + name
            let shown = usesColors ? "\u{1B}[\(record.level.color)m\(padded)\u{1B}[0m" : padded
            var text = "\(stamp) \(shown) \(record.label): \(VisibleText.escaped(record.message))"
            for (key, value) in metadata { text += " \(key)=\(VisibleText.escaped(value))" }
            line = Array(text.utf8)
        case .json:
            var writer = JSONWriter()
            writer.raw("{\"timestamp\":")
            writer.string(stamp)
            writer.raw(",\"level\":")
            writer.string(name)
            writer.raw(",\"target\":")
            writer.string(record.label)
            writer.raw(",\"fields\":{\"message\":")
            writer.string(record.message)
            for (key, value) in metadata where key != "message" {
                writer.raw(",")
                writer.string(key)
                writer.raw(":")
                writer.string(value)
            }
            writer.raw("}}")
            line = Array(VisibleText.escaped(String(decoding: writer.bytes, as: UTF8.self), as: .json).utf8)
        }
        line.append(UInt8(ascii: "\n"))
        return line
    }
}

extension Logger.Record {
    /// The record that marks where lines were dropped.
    static func lost(_ count: Int, at stream: String = "standard error") -> Logger.Record {
        Logger.Record(
            level: .warning, label: "patina.log", message: "log lines were dropped because \(stream) was blocked",
            metadata: ["count": "\(count)"])
    }
}

extension Logger.Level {
    /// The closest of Corrosion's five levels.
    package var nameInCorrosion: String {
        switch self {
        case .trace: "TRACE"
        case .debug: "DEBUG"
        case .info, .notice: "INFO"
        case .warning: "WARN"
        case .error, .critical: "ERROR"
        }
    }

    fileprivate var color: String {
        switch self {
        case .trace, .debug: "2"
        case .info, .notice: "32"
        case .warning: "33"
        case .error, .critical: "31"
        }
    }
}

/// Formats a time in UTC to the microsecond, as in RFC 3339.
private func timestamp(_ time: timespec) -> String {
    var seconds = time.tv_sec
    var parts = tm()
    gmtime_r(&seconds, &parts)
    func padded(_ number: some BinaryInteger, _ width: Int) -> String {
        let digits = String(number)
        return String(repeating: "0", count: max(0, width - digits.count)) + digits
    }
    let date = "\(padded(parts.tm_year + 1_900, 4))-\(padded(parts.tm_mon + 1, 2))-\(padded(parts.tm_mday, 2))"
    let clock = "\(padded(parts.tm_hour, 2)):\(padded(parts.tm_min, 2)):\(padded(parts.tm_sec, 2))"
    return "\(date)T\(clock).\(padded(time.tv_nsec / 1_000, 6))Z"
}
