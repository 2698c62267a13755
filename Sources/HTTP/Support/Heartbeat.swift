import PatinaWeb

/// The `?heartbeat=15` parameter. The agent sends an empty line whenever the stream has been idle for that many seconds, so the client can
/// distinguish an idle agent from a hung one.
struct Heartbeat: Sendable {
    static let longestSeconds: UInt64 = 60

    /// Nil if the client did not ask for heartbeats.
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

    /// Starts a stream of JSON lines. A response header confirms the heartbeats, because older releases ignore the parameter.
    func begin(_ exchange: Exchange, fields: [HeaderField] = []) {
        var sign = KeepAlive.ofLines
        var fields = fields + [.unbuffered]
        if let seconds {
            sign = KeepAlive([UInt8(ascii: "\n")])
            sign.interval = .seconds(seconds)
            fields.append(HeaderField("patina-heartbeat", "\(seconds)"))
        }
        exchange.begin(status: 200, contentType: "application/x-ndjson", fields: fields, keepAlive: sign)
    }
}
