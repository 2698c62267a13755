import PatinaJSON
import PatinaWeb

/// What a collector's response means for a batch, by the rules of the OTLP specification.
enum ExportOutcome: Hashable, Sendable {
    /// The collector has kept all spans except for `rejected` of them. The batch must not be sent again.
    case answered(rejected: Int, reason: String)
    /// The batch may be sent again, but not before the delay that the collector asks for.
    case retry(reason: String, after: Duration = .zero)

    private static let retryableStatuses = [429, 502, 503, 504]
    /// CANCELLED, DEADLINE_EXCEEDED, ABORTED, OUT_OF_RANGE, UNAVAILABLE and DATA_LOSS.
    private static let retryableCodes = [1, 4, 10, 11, 14, 15]
    private static let resourceExhausted = 8

    init(httpStatus status: Int, retryAfter: String?, body: ArraySlice<UInt8>) {
        if (200..<300).contains(status) {
            let partialSuccess = (try? ProtobufMessage(body))?.messages(1).last
            self = .answered(rejected: max(0, Int(partialSuccess?.integer(1) ?? 0)), reason: partialSuccess?.text(2) ?? "")
        } else if Self.retryableStatuses.contains(status) {
            self = .retry(reason: "HTTP status \(status)", after: .seconds(retryAfter.flatMap { UInt32($0) } ?? 0))
        } else {
            self = .answered(rejected: .max, reason: "HTTP status \(status)")
        }
    }

    init(http head: ClientResponseHead, body: ArraySlice<UInt8>) {
        // A login page, or the user interface of a tracing service, can respond with 200 on every path.
        if head.status == 200, head.value(of: "content-type")?.lowercased().hasPrefix("text/html") == true,
            body.first(where: { $0 > 0x20 }) == UInt8(ascii: "<")
        {
            self = .answered(rejected: .max, reason: "the response is a web page; check the endpoint's port and path")
        } else {
            self.init(httpStatus: head.status, retryAfter: head.value(of: "retry-after"), body: body)
        }
    }

    init(grpc response: HTTP2Response) {
        switch response.value(of: "grpc-status").flatMap({ Int($0) }) {
        case nil where response.status < 300: self = .answered(rejected: .max, reason: "the response is not a gRPC response")
        // A compression flag and a length precede the message.
        case nil, 0?:
            self.init(httpStatus: response.status, retryAfter: response.value(of: "retry-after"), body: response.body.dropFirst(5))
        case let code?:
            let reason = "gRPC status \(code): \(QueryPairs.decoded((response.value(of: "grpc-message") ?? "")[...]))"
            let delay = response.value(of: "grpc-status-details-bin").flatMap(Self.retryDelay)
            let isRetryable = Self.retryableCodes.contains(code) || code == Self.resourceExhausted && delay != nil
            self = isRetryable ? .retry(reason: reason, after: delay ?? .zero) : .answered(rejected: .max, reason: reason)
        }
    }

    /// Reads the `RetryInfo` of a `google.rpc.Status`, which is in Base64 with optional padding.
    private static func retryDelay(in details: String) -> Duration? {
        let padded = Array(details.utf8) + repeatElement(UInt8(ascii: "="), count: -details.utf8.count & 3)
        guard let bytes = Base64.decoded(padded), let status = try? ProtobufMessage(bytes[...]),
            let info = status.messages(3).first(where: { $0.text(1).hasSuffix("/google.rpc.RetryInfo") })
        else { return nil }
        guard let delay = info.messages(2).last?.messages(1).last else { return .zero }
        return .seconds(UInt32(clamping: delay.integer(1))) + .nanoseconds(UInt32(clamping: delay.integer(2)))
    }
}
