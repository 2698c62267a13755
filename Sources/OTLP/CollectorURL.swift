import PatinaCore

/// The location of a collector: `http://host:port/path` or `https://…`.
struct CollectorURL: Hashable, Sendable, CustomStringConvertible {
    let isSecure: Bool
    /// The host and the port, as written.
    let authority: String
    /// A name, or an address without brackets.
    let host: String
    let port: UInt16
    var path: String

    /// - Parameter defaultScheme: for a text without one.
    init?(_ text: String, defaultScheme: String) {
        let separator = text.firstRange(of: "://")
        let scheme = separator.map { text[..<$0.lowerBound].lowercased() } ?? defaultScheme
        guard scheme == "http" || scheme == "https", text.utf8.allSatisfy({ $0 > 0x20 && $0 < 0x7F }) else { return nil }
        let rest = text[(separator?.upperBound ?? text.startIndex)...].prefix { $0 != "?" && $0 != "#" }
        isSecure = scheme == "https"
        authority = String(rest.prefix { $0 != "/" })
        path = String(rest.dropFirst(authority.count))
        let defaultPort: UInt16 = isSecure ? 443 : 80
        if let address = Address(authority) ?? Address("\(authority):\(defaultPort)") {
            (host, port) = (address.host, address.port)
        } else {
            let name = authority.prefix { $0.isLetter || $0.isNumber || "-._".contains($0) }
            let suffix = authority.dropFirst(name.count)
            guard !name.isEmpty, suffix.isEmpty || suffix.first == ":",
                let number = suffix.count <= 1 ? defaultPort : UInt16(suffix.dropFirst())
            else { return nil }
            (host, port) = (String(name), number)
        }
        guard port != 0 else { return nil }
    }

    /// Omits the path, in which some vendors put a key.
    var description: String { "\(isSecure ? "https" : "http")://\(authority)" }
}
