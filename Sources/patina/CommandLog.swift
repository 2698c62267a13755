import PatinaAgent
import PatinaIO
import PatinaLogging

/// Reproduces the log lines that Corrosion's commands mix into standard output. Scripts drop these lines by position, so their number must
/// match exactly. The log is silent when the program is called as `patina`.
struct CommandLog {
    /// The Rust module path that appears in each line and that `RUST_LOG` filters on.
    let target: String

    static let main = CommandLog(target: "corrosion")
    static let admin = CommandLog(target: "corrosion::admin")
    static let reload = CommandLog(target: "corrosion::command::reload")
    static let consul = CommandLog(target: "corrosion::command::consul::sync")
    static let template = CommandLog(target: "corrosion::command::tpl")
    static let tls = CommandLog(target: "corrosion::command::tls")

    /// Reports what a command did: logs `lines` when called as `corrosion`, and otherwise prints `text` on standard error.
    func report(_ lines: String..., otherwise text: String) {
        guard Dialect.current == .corrosion else { return Output.error(text) }
        for line in lines { write(.info, line) }
    }

    /// Logs one line if the program is called as `corrosion` and `RUST_LOG` allows the level.
    func write(_ level: Logger.Level, _ message: String, fields: KeyValuePairs<String, String> = [:]) {
        guard Dialect.current == .corrosion, let least = Self.filter.level(for: target), level >= least else { return }
        let name = String((" " + level.nameInCorrosion).suffix(5))
        let color =
            switch level {
            case .trace: 35
            case .debug: 34
            case .info, .notice: 32
            case .warning: 33
            case .error, .critical: 31
            }
        var line = "\(Self.styled(name, color)) \(Self.styled(target, 2))\(Self.styled(":", 2)) \(Self.escaped(message))"
        for (key, value) in fields { line += " \(Self.styled(key, 3))\(Self.styled("=", 2))\(Self.escaped(value))" }
        Output.styled(line)
        Output.flush()
    }

    /// Invalid directives are ignored, as in Corrosion, so that a log filter cannot make a command fail.
    private static let filter: LogFilter = {
        let text = Environment.variables["RUST_LOG"] ?? "info"
        // An empty variable disables logging.
        let directives = (text.isEmpty ? "off" : text).split(separator: ",").filter { (try? LogFilter(String($0))) != nil }
        return (try? LogFilter(directives.joined(separator: ","))) ?? LogFilter()
    }()

    /// Corrosion uses colours even in a pipe.
    private static let usesColors = (Environment.variables["NO_COLOR"] ?? "").isEmpty

    private static func styled(_ text: String, _ code: Int) -> String { usesColors ? "\u{1B}[\(code)m\(text)\u{1B}[0m" : text }

    private static func escaped(_ text: String) -> String { VisibleText.escaped(text, as: .json, keepsLines: true) }
}
