import PatinaWeb

/// `?heartbeat=15`: a client wants an empty line whenever a stream was silent for so many seconds, and so can tell an agent that has
/// nothing to say from one that hangs.
struct Heartbeat: Sendable {
    static let longestSeconds: UInt64 = 60

    /// Nil where nobody asked.
    private let seconds: UInt64?

    init() { seconds = nil }

    init(_ query: RequestQuery) throws(RequestQuery.Malformed) {
        guard let text = query.text("heartbeat") else {
            seconds = nil
            return
        }
        guard let number = UInt64(text), (1...Self.longestSeconds).contains(number) else {
            throw RequestQuery.Malformed(name: "heartbeat", value: text, expected: "whole seconds from 1 to \(Self.longestSeconds)")
        }
        seconds = number
    }

    /// Begins a stream of lines. Its head says that there will be heartbeats: former builds pass the parameter over.
    func begin(_ exchange: Exchange, fields: [HeaderField] = []) {
        var sign = SignOfLife.ofLines
        var fields = fields + [.unbuffered]
        if let seconds {
            sign = SignOfLife([UInt8(ascii: "\n")])
            sign.interval = .seconds(seconds)
            fields.append(HeaderField("patina-heartbeat", "\(seconds)"))
        }
        exchange.begin(status: 200, contentType: "application/x-ndjson", fields: fields, signOfLife: sign)
    }
}
