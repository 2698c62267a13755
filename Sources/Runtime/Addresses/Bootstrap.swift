import PatinaIO
import PatinaProtocol

/// An entry of the bootstrap list: an IP address, a host name for the system resolver, or a host name with its own DNS server.
enum BootstrapEntry: Hashable, Sendable {
    case address(Address)
    case name(host: String, port: UInt16)
    case asked(host: String, port: UInt16, server: Address)

    /// The port of entries that do not specify one.
    static let defaultPort: UInt16 = 4_001

    init(_ text: String) throws(RuntimeError) {
        guard let sign = text.firstIndex(of: "@") else {
            try self.init(text, of: text)
            return
        }
        guard let server = Self.address(String(text[text.index(after: sign)...]), port: NameServer.usualPort), server.port != 0 else {
            throw .bootstrap(entry: text, reason: "expected the IP address of a DNS server after @, such as 10.0.0.53 or [fd00::53]:5353")
        }
        try self.init(String(text[..<sign]), of: text)
        guard case .name(let host, let port) = self else { return }
        guard AddressQuery.labels(of: host) != nil else { throw .bootstrap(entry: text, reason: "\"\(host)\" is not a host name") }
        self = .asked(host: host, port: port, server: server)
    }

    /// Parses an address with or without a port: 10.0.0.1, [2001:db8::1], 2001:db8::1.
    private static func address(_ text: String, port: UInt16) -> Address? {
        Address(text) ?? Address("\(text):\(port)") ?? Address("[\(text)]:\(port)")
    }

    /// - Parameter text: the part of `entry` before any `@`.
    private init(_ text: String, of entry: String) throws(RuntimeError) {
        func refuse(_ reason: String) -> RuntimeError { .bootstrap(entry: entry, reason: reason) }
        guard !text.isEmpty else { throw refuse("the entry is empty; expected host:port") }
        if let address = Self.address(text, port: Self.defaultPort) {
            guard address.port != 0 else { throw refuse("port 0 cannot be reached") }
            self = .address(address)
            return
        }
        let parts = text.split(separator: ":", omittingEmptySubsequences: false)
        guard parts.count <= 2, let host = parts.first, !host.isEmpty, !host.hasPrefix("[") else {
            throw refuse("expected host:port or an IP address; put IPv6 addresses in brackets, as in [2001:db8::1]:4001")
        }
        let allowed = host.utf8.allSatisfy { byte in
            switch byte {
            case UInt8(ascii: "a")...UInt8(ascii: "z"), UInt8(ascii: "A")...UInt8(ascii: "Z"), UInt8(ascii: "0")...UInt8(ascii: "9"): true
            case UInt8(ascii: "-"), UInt8(ascii: "."), UInt8(ascii: "_"): true
            default: false
            }
        }
        guard allowed, host.utf8.count <= 253 else { throw refuse("\"\(host)\" is not a host name") }
        guard parts.count == 2 else {
            self = .name(host: String(host), port: Self.defaultPort)
            return
        }
        guard parts[1].utf8.allSatisfy({ 48...57 ~= $0 }), let port = UInt16(parts[1]), port != 0 else {
            throw refuse("\"\(parts[1])\" is not a port (1 to 65535)")
        }
        self = .name(host: String(host), port: port)
    }
}

/// Resolves the bootstrap list to addresses. It is a value, so that the blocking lookups can run on another thread.
struct BootstrapResolver: Sendable {
    /// The maximum number of resolved addresses. Further ones are ignored.
    static let addressLimit = 256

    var entries: [BootstrapEntry]
    /// The node's own address, which is excluded from the result.
    var own: Address
    /// True for an IPv4 socket, in which case IPv6 addresses are excluded.
    var isIPv4Only: Bool

    /// Addresses that need no resolver.
    var literal: [Address] {
        reachable(
            entries.compactMap { entry in
                switch entry {
                case .address(let address): address
                case .name, .asked: nil
                }
            })
    }

    /// The addresses of the entries that need no resolver, by entry.
    var literalEntries: [[Address]] { entries.compactMap { if case .address(let address) = $0 { [address] } else { nil } } }

    var hasNames: Bool {
        entries.contains { entry in
            switch entry {
            case .address: false
            case .name, .asked: true
            }
        }
    }

    /// Whether the list is empty or names only this node, which makes it the first of its cluster.
    ///
    /// - Parameters:
    ///   - resolved: the addresses of each entry. An entry that is missing here may name any node.
    ///   - bound: the address of the node's socket.
    func namesOnlyThisNode(_ resolved: [[Address]], bound: Address) -> Bool {
        func isOwn(_ address: Address) -> Bool {
            address == own || address == bound
                || (bound.isWildcard && address.port == bound.port && (address.isLoopback || address.isOfThisMachine))
        }
        return resolved.count == entries.count
            && resolved.allSatisfy { $0.contains(where: isOwn) && $0.allSatisfy { isOwn($0) || (isIPv4Only && $0.ipv4 == nil) } }
    }

    /// The result of resolving the list once.
    struct Resolution: Sendable {
        /// In the order of the entries, without duplicates.
        var addresses: [Address]
        /// The addresses of each entry, including the node's own.
        var entries: [[Address]]
        /// The names that did not resolve, with the reasons.
        var failures: [(host: String, reason: String)]
    }

    /// Resolves all names, without caching. Blocks until the system resolver and the DNS servers respond or time out.
    func resolve() -> Resolution {
        var addresses: [Address] = []
        var meanings: [[Address]] = []
        var failures: [(host: String, reason: String)] = []
        for entry in entries where addresses.count < Self.addressLimit {
            switch entry {
            case .address(let address): meanings.append([address])
            case .name(let host, let port):
                do throws(HostLookup.Failure) { meanings.append(try HostLookup.addresses(of: host, port: port)) } catch {
                    failures.append((host, error.reason))
                    continue
                }
            case .asked(let host, let port, let server):
                do throws(NameServer.Failure) {
                    meanings.append(try NameServer(address: server).addresses(of: host, port: port, withIPv6: !isIPv4Only))
                } catch {
                    failures.append((host, "the DNS server \(server) \(error.reason)"))
                    continue
                }
            }
            addresses += meanings.last ?? []
        }
        return Resolution(addresses: reachable(addresses), entries: meanings, failures: failures)
    }

    private func reachable(_ addresses: [Address]) -> [Address] {
        var seen: Set<Address> = [own]
        let fresh = addresses.filter { (!isIPv4Only || $0.ipv4 != nil) && seen.insert($0).inserted }
        return Array(fresh.prefix(Self.addressLimit))
    }
}
