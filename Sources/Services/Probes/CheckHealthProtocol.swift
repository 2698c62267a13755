import PatinaCore
import PatinaWeb

/// A minimal client for gRPC's health protocol (`grpc.health.v1`). It needs only one call, whose messages have one field each.
enum CheckHealthProtocol {
    /// - Parameters:
    ///   - service: the service to ask about; empty for the server as a whole.
    ///   - timeout: sent to the server as the call's deadline.
    static func request(_ service: String, host: String, timeout: Duration) -> ClientRequest {
        let name = Array(service.utf8)
        // Field 1, a string.
        let message = name.isEmpty ? [] : [0x0A] + variable(name.count) + name
        let length = (0..<4).map { UInt8(truncatingIfNeeded: message.count >> (24 - 8 * $0)) }
        var request = ClientRequest("POST", "/grpc.health.v1.Health/Check", body: [0] + length + message)
        request.host = host
        request.fields = [
            HeaderField("content-type", "application/grpc"), HeaderField("te", "trailers"),
            HeaderField("user-agent", "Patina Health Check"),
            HeaderField("grpc-timeout", "\(min(99_999_999, max(1, timeout.nanoseconds / 1_000_000)))m"),
        ]
        return request
    }

    /// Like Consul's gRPC client, this uses the TLS server name as the authority too.
    static func request(_ service: String, of check: CheckDefinition, at place: CheckTarget) -> ClientRequest {
        let name = check.tls?.serverName ?? ""
        return request(service, host: name.isEmpty ? place.authority : name, timeout: check.timeout)
    }

    /// Interprets the server's response.
    static func result(_ answer: HTTP2Response) -> CheckResult {
        guard answer.status == 200 else { return CheckResult(.critical, "unexpected HTTP status \(answer.status) for a gRPC call") }
        guard let code = answer.value(of: "grpc-status") else { return CheckResult(.critical, "the response is not a gRPC response") }
        guard code == "0" else {
            let message = QueryPairs.decoded((answer.value(of: "grpc-message") ?? "")[...])
            let reason = ["5": "the server does not know this service", "12": "the server does not implement gRPC's health protocol"][code]
            return CheckResult(.critical, [reason ?? "gRPC status \(code)", message].filter { !$0.isEmpty }.joined(separator: ": "))
        }
        // Skip the compression flag (compression was not requested) and the length. Field 1, an integer, follows unless it is 0.
        let message = answer.body.dropFirst(5)
        switch message.first == 0x08 ? message.dropFirst().first : 0 {
        case 1: return CheckResult(.passing, "serving")
        case 2: return CheckResult(.critical, "not serving")
        case 3: return CheckResult(.critical, "the server does not know this service")
        default: return CheckResult(.critical, "the server reports an unknown status")
        }
    }

    /// Encodes a Protocol Buffers varint.
    private static func variable(_ number: Int) -> [UInt8] {
        number < 128 ? [UInt8(number)] : [UInt8(number & 127) | 128] + variable(number >> 7)
    }
}
