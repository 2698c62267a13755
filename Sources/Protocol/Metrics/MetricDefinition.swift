/// Declares a metric of a node or a run. Reports, checks and the documentation all take its name, unit and description from this one
/// declaration.
public struct MetricDefinition<Source>: Sendable {
    /// Lower-case words joined by dots. The first word names the component.
    public let name: String
    public let unit: MetricUnit
    /// A description, without a final full stop.
    public let meaning: String
    /// Returns nil if the metric has no value.
    public let value: @Sendable (Source) -> Double?

    public init(_ name: String, _ meaning: String, unit: MetricUnit = .number, _ value: @escaping @Sendable (Source) -> Double?) {
        self.name = name
        self.unit = unit
        self.meaning = meaning
        self.value = value
    }

    /// The same metric, read from a value that contains a `Source`.
    public func of<Whole>(_ part: @escaping @Sendable (Whole) -> Source) -> MetricDefinition<Whole> {
        MetricDefinition<Whole>(name, meaning, unit: unit) { [value] in value(part($0)) }
    }
}

/// The unit in which a metric is reported.
public enum MetricUnit: String, Sendable, CaseIterable {
    case number, bytes, milliseconds, percent
    /// A quotient of two numbers.
    case ratio
}
