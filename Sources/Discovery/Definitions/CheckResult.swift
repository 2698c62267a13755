/// The outcome of one run of a health check.
public struct CheckResult: Hashable, Sendable {
    public var status: ServiceHealth
    public var output: String

    public init(_ status: ServiceHealth, _ output: String) {
        self.status = status
        self.output = output
    }
}
