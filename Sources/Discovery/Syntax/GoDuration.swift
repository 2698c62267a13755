/// A duration in Go's syntax, such as `30s`, `500ms` or `1m30s`, as Consul's API uses it.
public struct GoDuration: Hashable, Sendable {
    public let value: Duration

    public init?(_ text: String) {
        if text == "0" {
            value = .zero
            return
        }
        var rest = text[...]
        var nanoseconds = 0.0
        guard !rest.isEmpty else { return nil }
        while !rest.isEmpty {
            let number = rest.prefix { $0.isASCII && ($0.isNumber || $0 == ".") }
            rest = rest.dropFirst(number.count)
            let unit = rest.prefix { $0.isLetter }
            rest = rest.dropFirst(unit.count)
            guard let count = Double(number), let length = Self.units[String(unit)] else { return nil }
            nanoseconds += count * length
        }
        guard nanoseconds < 1e18 else { return nil }
        value = .nanoseconds(Int64(nanoseconds))
    }

    private static let units: [String: Double] = [
        "ns": 1, "us": 1e3, "µs": 1e3, "ms": 1e6, "s": 1e9, "m": 60e9, "h": 3_600e9,
    ]
}
