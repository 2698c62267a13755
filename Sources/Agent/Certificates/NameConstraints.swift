import CGnuTLS
import Glibc
import PatinaProtocol

/// The DNS names and IP addresses for which a CA may issue certificates (RFC 5280, 4.2.1.10).
///
/// GnuTLS enforces them, but does not say which name violates which constraint. It is also more lenient than the RFC: it accepts any IPv6
/// address if only IPv4 networks are permitted, and the reverse, and an excluded DNS name that is spelled in another case.
struct NameConstraints {
    /// The most permitted subtrees that a message lists.
    private static let listLimit = 8

    private enum Subtree: CustomStringConvertible {
        case domain(String)
        case network(address: [UInt8], mask: [UInt8])

        /// Returns nil if the name is of another kind.
        func contains(_ name: Certificates.Name, ignoringCase: Bool) -> Bool? {
            switch (self, name) {
            case (.domain(let domain), .host(let host)):
                let (domain, host) = ignoringCase ? (domain.lowercased(), host.lowercased()) : (domain, host)
                return domain.isEmpty || host == domain || host.hasSuffix(domain.hasPrefix(".") ? domain : "." + domain)
            case (.network(let network, let mask), .address(let address)):
                return address.count == network.count && address.indices.allSatisfy { (address[$0] ^ network[$0]) & mask[$0] == 0 }
            case (.domain, .address), (.network, .host): return nil
            }
        }

        var description: String {
            switch self {
            case .domain(let domain): domain.isEmpty ? "all DNS names" : domain
            case .network(let address, let mask): "\(Certificates.Name.address(address))/\(mask.map(\.nonzeroBitCount).reduce(0, +))"
            }
        }
    }

    private var permitted: [Subtree] = []
    private var excluded: [Subtree] = []

    init(of ca: X509Certificate) {
        var handle: gnutls_x509_name_constraints_t?
        guard gnutls_x509_name_constraints_init(&handle) == 0 else { return }
        defer { gnutls_x509_name_constraints_deinit(handle) }
        guard withExtendedLifetime(ca, { gnutls_x509_crt_get_name_constraints(ca.handle, handle, 0, nil) }) == 0 else { return }
        permitted = Self.subtrees { gnutls_x509_name_constraints_get_permitted(handle, $0, $1, $2) }
        excluded = Self.subtrees { gnutls_x509_name_constraints_get_excluded(handle, $0, $1, $2) }
    }

    /// The constraint that forbids a name, such as "they exclude 10.0.0.0/8"; nil if the name is allowed.
    func violation(by name: Certificates.Name) -> String? {
        if let subtree = excluded.first(where: { $0.contains(name, ignoringCase: true) == true }) { return "they exclude \(subtree)" }
        // GnuTLS compares DNS names by case, so peers reject a permitted name in another spelling.
        let relevant = permitted.filter { $0.contains(name, ignoringCase: false) != nil }
        guard !relevant.isEmpty, !relevant.contains(where: { $0.contains(name, ignoringCase: false) == true }) else { return nil }
        let more = relevant.count > Self.listLimit ? " and \(relevant.count - Self.listLimit) more" : ""
        return "they permit only \(relevant.prefix(Self.listLimit).map(\.description).joined(separator: ", "))\(more)"
    }

    private static func subtrees(_ get: (UInt32, UnsafeMutablePointer<UInt32>, UnsafeMutablePointer<gnutls_datum_t>) -> CInt) -> [Subtree] {
        var (all, index, kind, value) = ([Subtree](), UInt32(0), UInt32(0), gnutls_datum_t())
        while get(index, &kind, &value) == 0 {
            index += 1
            let bytes = Array(UnsafeBufferPointer(start: value.data, count: Int(value.size)))
            if kind == GNUTLS_SAN_DNSNAME.rawValue {
                all.append(.domain(String(decoding: bytes, as: UTF8.self)))
            } else if kind == GNUTLS_SAN_IPADDRESS.rawValue, bytes.count == 8 || bytes.count == 32 {
                all.append(.network(address: Array(bytes.prefix(bytes.count / 2)), mask: Array(bytes.suffix(bytes.count / 2))))
            }
        }
        return all
    }
}

extension Certificates.Name: CustomStringConvertible {
    var description: String {
        switch self {
        case .host(let host): return host
        case .address(let bytes):
            func number(_ part: ArraySlice<UInt8>) -> UInt64 { part.reduce(0) { $0 << 8 | UInt64($1) } }
            if bytes.count == 4 { return Address(ipv4: UInt32(number(bytes[...])), port: 0).host }
            return Address(high: number(bytes.prefix(8)), low: number(bytes.suffix(8)), port: 0).host
        }
    }
}

extension X509Certificate {
    /// The DNS names and IP addresses among the subject alternative names.
    var alternativeNames: [Certificates.Name] {
        var names: [Certificates.Name] = []
        var bytes = [UInt8](repeating: 0, count: 256)
        for index in UInt32(0)... {
            var count = bytes.count
            let kind = gnutls_x509_crt_get_subject_alt_name(handle, index, &bytes, &count, nil)
            // A name that is too long for the buffer is of another kind.
            if kind == GNUTLS_E_SHORT_MEMORY_BUFFER { continue }
            guard kind >= 0 else { break }
            switch (UInt32(kind), count) {
            case (GNUTLS_SAN_DNSNAME.rawValue, _): names.append(.host(String(decoding: bytes.prefix(count), as: UTF8.self)))
            case (GNUTLS_SAN_IPADDRESS.rawValue, 4), (GNUTLS_SAN_IPADDRESS.rawValue, 16): names.append(.address(Array(bytes.prefix(count))))
            default: break
            }
        }
        return names
    }
}
