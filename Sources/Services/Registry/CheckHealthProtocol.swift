import PatinaCore
import PatinaWeb

/// gRPC's health protocol (`grpc.health.v1`), as far as a check speaks it: one call, whose messages have one field each.
enum CheckHealthProtocol {
    /// - Parameters:
    ///   - service: the one that is asked for; empty: the server as a whole.
    ///   - patience: told to the server.
    static func request(_ service: String, host: String, patience: Duration) -> ClientRequest {
        let name = Array(service.utf8)
        // Field 1, a text.
        let message = name.isEmpty ? [] : [0x0A] + variable(name.count) + name
        let length = (0..<4).map { UInt8(truncatingIfNeeded: message.count >> (24 - 8 * $0)) }
        var request = ClientRequest("POST", "/grpc.health.v1.Health/Check", body: [0] + length + message)
        request.host = host
        request.fields = [
            HeaderField("content-type", "application/grpc"), HeaderField("te", "trailers"),
            HeaderField("user-agent", "Patina Health Check"),
            HeaderField("grpc-timeout", "\(min(99_999_999, max(1, patience.nanoseconds / 1_000_000)))m"),
        ]
        return request
    }

    /// What the server says of itself.
    static func result(_ answer: HTTP2Answer) -> CheckResult {
        guard answer.status == 200 else { return CheckResult(.critical, "HTTP status \(answer.status), which gRPC does not have") }
        guard let code = answer.value(of: "grpc-status") else { return CheckResult(.critical, "the answer is not one of gRPC") }
        guard code == "0" else {
            let message = QueryPairs.decoded((answer.value(of: "grpc-message") ?? "")[...])
            let reason = ["5": "the server does not know this service", "12": "the server does not speak gRPC's health protocol"][code]
            return CheckResult(.critical, [reason ?? "gRPC status \(code)", message].filter { !$0.isEmpty }.joined(separator: ": "))
        }
        // A byte that says whether it is compressed, which nobody asked for, and the length; then field 1, a number, unless it is 0.
        let message = answer.body.dropFirst(5)
        switch message.first == 0x08 ? message.dropFirst().first : 0 {
        case 1: return CheckResult(.passing, "serving")
        case 2: return CheckResult(.critical, "not serving")
        case 3: return CheckResult(.critical, "the server does not know this service")
        default: return CheckResult(.critical, "the server does not know how it is")
        }
    }

    /// A length as Protocol Buffers write it.
    private static func variable(_ number: Int) -> [UInt8] {
        number < 128 ? [UInt8(number)] : [UInt8(number & 127) | 128] + variable(number >> 7)
    }
}
