import Glibc
import PatinaCore

/// An IPv4 or IPv6 address with the length of its network prefix.
struct PostgresInet {
    /// 4 or 16 bytes.
    var address: [UInt8]
    var prefixLength: Int

    init(address: [UInt8], prefixLength: Int) { (self.address, self.prefixLength) = (address, prefixLength) }
    init(_ value: Value) throws { try self.init(text: value.asBytes(), type: .inet) }

    init(text: [UInt8], type: PostgresType) throws {
        let parts = text.split(separator: ascii("/"), maxSplits: 2, omittingEmptySubsequences: false)
        let isVersion6 = text.contains(ascii(":"))
        var host = parts[0].string
        // A network may leave out its last bytes: `10/8`.
        let given = parts[0].count { $0 == ascii(".") } + 1
        if !isVersion6, parts.count == 2, given < 4 { host += String(repeating: ".0", count: 4 - given) }
        address = [UInt8](repeating: 0, count: isVersion6 ? 16 : 4)
        guard parts.count <= 2, !text.contains(0), inet_pton(isVersion6 ? AF_INET6 : AF_INET, host, &address) == 1,
            let length = parts.count == 2 ? Int(parts[1].string) : address.count * 8, (0...address.count * 8).contains(length)
        else { throw PostgresError.invalidText(type.name, text) }
        prefixLength = length
        if type.oid == PostgresType.cidr.oid, network(length) != address {
            throw PostgresError("22P02", "invalid cidr value: \"\(text.string)\"", detail: "Value has bits set to right of mask.")
        }
    }

    /// The first `bits` bits of the address, followed by zeros.
    func network(_ bits: Int) -> [UInt8] { address.enumerated().map { $1 & ~(0xFF >> max(0, bits - $0 * 8)) } }

    func contains(_ other: PostgresInet) -> Bool {
        prefixLength <= other.prefixLength && network(prefixLength) == other.network(prefixLength)
    }

    var host: String {
        var text = [CChar](repeating: 0, count: 64)
        inet_ntop(address.count == 4 ? AF_INET : AF_INET6, address, &text, 64)
        return text.prefix { $0 != 0 }.map(UInt8.init).string
    }

    /// The working form. A cidr always shows its prefix length.
    func value(as type: PostgresType) -> Value {
        .text(type.oid == PostgresType.inet.oid && prefixLength == address.count * 8 ? host : "\(host)/\(prefixLength)")
    }
}
