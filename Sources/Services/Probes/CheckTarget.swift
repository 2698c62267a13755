import PatinaClient
import PatinaCore
import PatinaWeb

/// The host and port that a check connects to, such as `10.0.0.1:80`, `[::1]:80` or `db.example:80`. The host defaults to localhost.
struct CheckTarget: Hashable, Sendable {
    /// A name, or an address without brackets.
    let host: String
    let port: UInt16

    /// - Parameter port: the default port; if nil, the text must include one.
    init(_ text: String, port: UInt16? = nil) throws(HTTPClientError) {
        if let address = Address(text) ?? port.flatMap({ Address("\(text):\($0)") }) {
            (host, self.port) = (address.host, address.port)
        } else {
            let parts = text.split(separator: ":", omittingEmptySubsequences: false)
            guard !text.isEmpty, parts.count <= 2, parts[0].utf8.allSatisfy(Self.isPartOfName),
                let port = parts.count == 1 || parts[1].isEmpty ? port : UInt16(parts[1])
            else {
                throw .unreachable(
                    reason: "\(text.debugDescription) is not a host and port, such as 127.0.0.1:80, [::1]:80 or db.example:80")
            }
            (host, self.port) = (parts[0].isEmpty ? "localhost" : String(parts[0]), port)
        }
        guard self.port != 0 else { throw .unreachable(reason: "port 0 is not a valid target") }
    }

    /// The value of the `Host` header.
    var authority: String { host.contains(":") ? "[\(host)]:\(port)" : "\(host):\(port)" }

    private static func isPartOfName(_ byte: UInt8) -> Bool {
        switch byte | 0x20 {
        case UInt8(ascii: "a")...UInt8(ascii: "z"): true
        default:
            UInt8(ascii: "0")...UInt8(ascii: "9") ~= byte || byte == UInt8(ascii: "-") || byte == UInt8(ascii: ".")
                || byte == UInt8(ascii: "_")
        }
    }

    /// Resolves the host and returns its endpoints in the order in which to try them.
    ///
    /// - Parameter tls: nil for a connection without TLS.
    func endpoints(_ tls: CheckTLS?) async throws(HTTPClientError) -> [WebEndpoint] {
        let address = Address("\(host):\(port)") ?? Address("[\(host)]:\(port)")
        let addresses = if let address { [address] } else { try await HostAddresses.current(host, port: port) }
        guard let tls else { return addresses.map { .plain($0) } }
        let name = tls.serverName.isEmpty ? host : tls.serverName
        do throws(TLSFault) {
            let trust = try tls.isVerified ? ServerTrust(name: name) : ServerTrust(unverified: name)
            return addresses.map { .secure($0, trust) }
        } catch {
            throw .refused(reason: error.description)
        }
    }
}
