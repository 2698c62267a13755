/// The limit on one call of an SQL function whose time is the product of two input sizes. SQLite cannot interrupt a running call.
enum CallCostLimit {
    /// Steps that a call may take: about a second.
    private static let steps = 2_000_000_000

    /// The error message if `size` times `steps` exceeds the limit; nil otherwise.
    static func refusal(of name: String, bytes size: Int, times steps: Int, _ others: String) -> String? {
        if !size.multipliedReportingOverflow(by: steps).overflow, size * steps <= Self.steps { return nil }
        return "\(name)() of \(size) bytes and \(steps) \(others) takes too long: split it into smaller calls"
    }
}
