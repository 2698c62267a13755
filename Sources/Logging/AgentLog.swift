import Glibc
import PatinaIO
import Synchronization

/// The log of an agent: creates its loggers, holds a filter that can change at run time, and formats records as text or JSON lines. Logging
/// never blocks on the output (`LineWriter`).
public final class AgentLog: Sendable {
    /// The line format.
    public enum Format: String, Hashable, Sendable, CaseIterable { case plaintext, json }

    private struct State {
        var filter: LogFilter
        /// The filter that `resetFilter` restores.
        let initial: LogFilter
        /// By label. Labels are constants in the code, so there are few.
        var thresholds: [String: Threshold] = [:]

        mutating func apply(_ filter: LogFilter) {
            self.filter = filter
            for (label, threshold) in thresholds { threshold.set(filter.level(for: label)) }
        }
    }

    private let state: Mutex<State>
    private let layout: LineLayout
    private let destination: Destination

    private enum Destination: Sendable {
        case lines(LineWriter)
        case closure(@Sendable ([UInt8]) -> Void)
    }

    /// - Parameters:
    ///   - colors: used only if the output is a terminal.
    ///   - output: receives each line with its line feed. The default is standard error.
    public convenience init(
        filter: LogFilter, format: Format = .plaintext, colors: Bool = true,
        output: (@Sendable ([UInt8]) -> Void)? = nil
    ) {
        self.init(filter: filter, format: format, colors: colors, isCorrosionStyle: false, output: output)
    }

    /// - Parameter isCorrosions: logs as Corrosion does, to standard output and with its five levels.
    package init(filter: LogFilter, format: Format, colors: Bool, isCorrosionStyle: Bool, output: (@Sendable ([UInt8]) -> Void)? = nil) {
        state = Mutex(State(filter: filter, initial: filter))
        let descriptor = isCorrosionStyle ? STDOUT_FILENO : STDERR_FILENO
        let usesColors = colors && format == .plaintext && output == nil && isatty(descriptor) == 1
        let layout = LineLayout(format: format, usesColors: usesColors, isCorrosionStyle: isCorrosionStyle)
        let stream = isCorrosionStyle ? "standard output" : "standard error"
        self.layout = layout
        destination =
            if let output { .closure(output) } else { .lines(LineWriter(descriptor: descriptor) { layout.line(.lost($0, at: stream)) }) }
    }

    /// The filter of the environment: `PATINA_LOG`, `RUST_LOG` or `LOG_LEVEL`, in this order; `info` when none is set.
    public static func filter(environment: [String: String] = Environment.variables) throws(LogFilterError) -> LogFilter {
        for variable in ["PATINA_LOG", "RUST_LOG", "LOG_LEVEL"] {
            if let text = environment[variable], !text.isEmpty { return try LogFilter(text) }
        }
        return LogFilter()
    }

    /// A logger that obeys this log's filter, also when it changes later.
    public func logger(label: String) -> Logger {
        let threshold = state.withLock { state in
            if let known = state.thresholds[label] { return known }
            let threshold = Threshold(state.filter.level(for: label))
            state.thresholds[label] = threshold
            return threshold
        }
        return Logger(label: label, threshold: threshold) { self.write($0) }
    }

    /// The current filter.
    public var filter: LogFilter { state.withLock { $0.filter } }

    public func setFilter(_ filter: LogFilter) { state.withLock { $0.apply(filter) } }

    /// Restores the filter that was set at startup.
    public func resetFilter() { state.withLock { $0.apply($0.initial) } }

    /// Waits up to `duration` until all lines are written. Call it before writing to standard error directly.
    public func flush(atMost duration: Duration = .milliseconds(500)) {
        if case .lines(let writer) = destination { writer.flush(atMost: duration) }
    }

    private func write(_ record: Logger.Record) {
        let line = layout.line(record)
        switch destination {
        case .lines(let writer): writer.write(line, isCritical: record.level == .critical)
        case .closure(let take): take(line)
        }
    }
}
