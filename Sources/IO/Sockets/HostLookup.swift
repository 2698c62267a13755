import CLinux
import Glibc
import PatinaCore

/// Resolves host names with `getaddrinfo`.
public enum HostLookup {
    public struct Failure: Error, Hashable, Sendable { public let reason: String }

    /// Returns at least one address of a host, in the order in which to try them. Blocks until the resolver returns.
    ///
    /// - Parameter port: the port to put in the addresses.
    public static func addresses(of host: String, port: UInt16) throws(Failure) -> [Address] {
        var hints = addrinfo()
        hints.ai_family = AF_UNSPEC
        // One entry for each address.
        hints.ai_socktype = CInt(SOCK_DGRAM.rawValue)
        var list: UnsafeMutablePointer<addrinfo>?
        let code = getaddrinfo(host, nil, &hints, &list)
        guard code == 0 else { throw Failure(reason: gai_strerror(code).map { String(cString: $0) } ?? "error \(code)") }
        defer { freeaddrinfo(list) }
        var found: [Address] = []
        var next = list
        while let info = next?.pointee {
            if let raw = info.ai_addr, let address = Address(raw) {
                found.append(Address(high: address.high, low: address.low, port: port))
            }
            next = info.ai_next
        }
        guard !found.isEmpty else { throw Failure(reason: "the name has no address") }
        return found
    }
}
