import PatinaJSON
import PatinaProtocol
import PatinaWeb

/// Writes keys and services through one agent's Consul API.
struct ConsulRequests: Sendable {
    private static let http = AsyncHTTPClient()
    private static let timeout = Duration.seconds(30)

    let address: Address

    /// Deletes the key if the value is nil.
    func write(_ value: [UInt8]?, to key: String) async throws {
        try await send(value == nil ? "DELETE" : "PUT", "/v1/kv/\(Self.escaped(key))", body: value)
    }

    func register(_ definition: [UInt8]) async throws {
        try await send("PUT", "/v1/agent/service/register?replace-existing-checks=true", body: definition)
    }

    func deregister(_ service: String) async throws { try await send("PUT", "/v1/agent/service/deregister/\(Self.escaped(service))") }

    func drain(_ service: String, _ isDrained: Bool) async throws {
        try await send("PUT", "/v1/agent/service/maintenance/\(Self.escaped(service))?enable=\(isDrained)")
    }

    func renewCheck(of service: String) async throws { try await send("PUT", "/v1/agent/check/pass/service:\(Self.escaped(service))") }

    func hasCheck(for service: String) async throws -> Bool {
        try JSONValue(json: try await send("GET", "/v1/agent/checks"))["service:\(service)"] != nil
    }

    @discardableResult
    private func send(_ method: String, _ target: String, body: [UInt8]? = nil) async throws -> [UInt8] {
        let request = ClientRequest(method, target, body: body ?? [])
        let response = try await Self.http.send(request, to: .plain(address), timeout: Self.timeout, coversBody: true)
        let answer = try await response.collect()
        guard response.head.status == 200 else {
            throw LiveError("\(method) \(target) returned \(response.head.status): \(String(decoding: answer, as: UTF8.self))")
        }
        return answer
    }

    private static func escaped(_ text: String) -> String {
        text.utf8.map { byte -> String in
            let character = Character(Unicode.Scalar(byte))
            let isPlain = character.isASCII && (character.isLetter || character.isNumber || "/-_".contains(character))
            return isPlain ? String(character) : "%" + hexadecimalString([byte])
        }.joined()
    }
}
