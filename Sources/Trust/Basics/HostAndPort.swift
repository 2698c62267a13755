import PatinaProtocol

/// An IP address or a host name with a port, as `patina init` and join tokens name a host.
package struct HostAndPort: Hashable, Sendable, CustomStringConvertible {
    /// An IPv6 address has no brackets.
    package let host: String
    package let port: UInt16
    /// Nil for a host name.
    package let literal: Address?

    package static let defaultPort: UInt16 = 4_001

    package init(_ address: Address) { (host, port, literal) = (address.host, address.port, address) }

    /// Returns nil unless the text is an address or a valid DNS name, with an optional port other than 0.
    package init?(_ text: String, defaultPort: UInt16 = HostAndPort.defaultPort) {
        if let address = Address(text) ?? Address("\(text):\(defaultPort)") ?? Address("[\(text)]:\(defaultPort)") {
            guard address.port != 0 else { return nil }
            self.init(address)
            return
        }
        let parts = text.split(separator: ":", omittingEmptySubsequences: false).map(String.init)
        guard parts.count <= 2, !parts[0].hasPrefix("["), Self.isHost(parts[0]),
            let port = parts.count == 2 ? UInt16(parts[1]) : defaultPort, port != 0
        else { return nil }
        self.init(name: parts[0], port: port)
    }

    private init(name: String, port: UInt16) { (host, self.port, literal) = (name, port, nil) }

    package var description: String { literal?.description ?? "\(host):\(port)" }

    /// The host name, if there is one, for a certificate.
    package var names: [String] { literal == nil ? [host] : [] }

    package static func isDNSName(_ host: String) -> Bool {
        let hasValidLabels = host.split(separator: ".", omittingEmptySubsequences: false).allSatisfy { label in
            (1...63).contains(label.utf8.count) && !label.hasPrefix("-") && !label.hasSuffix("-")
                && label.allSatisfy { $0 == "-" || $0.isASCII && ($0.isLetter || $0.isNumber) }
        }
        // A name of nothing but digits and dots is a mistyped address.
        return host.utf8.count <= 253 && hasValidLabels && host.contains(where: \.isLetter)
    }

    /// Parses an IP address without a port. An IPv6 address may have brackets.
    package static func address(ofHost host: String) -> Address? {
        Address(host.contains(":") && !host.hasPrefix("[") ? "[\(host)]:0" : "\(host):0")
    }

    /// Whether a certificate can have this name.
    static func isHost(_ host: String) -> Bool { address(ofHost: host) != nil || isDNSName(host) }
}
