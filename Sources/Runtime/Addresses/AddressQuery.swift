import PatinaProtocol

/// Encodes a DNS query for A or AAAA records (RFC 1035) and parses its response, for bootstrap entries that name a DNS server.
struct AddressQuery {
    enum Kind: Int {
        case ipv4 = 1
        case ipv6 = 28
    }

    /// A name in lowercase wire format: length-prefixed labels, ending with an empty label.
    typealias Name = [UInt8]

    struct Answer: Equatable {
        /// The RCODE: 0 is NOERROR and 3 is NXDOMAIN.
        var code = 0
        /// The response did not fit a datagram. Its records are not parsed.
        var isTruncated = false
        /// The addresses of the canonical name, with port 0.
        var addresses: [Address] = []
        /// The end of the CNAME chain; nil if there is none.
        var alias: Name?
    }

    /// The maximum number of CNAMEs followed within one response, and of follow-up queries.
    static let aliasLimit = 8
    private static let headerBytes = 12
    private static let aliasKind = 5

    let name: Name
    let kind: Kind
    /// Random, like the source port, so that a forged response has to guess both.
    var id = UInt16.random(in: 0...UInt16.max)

    /// Nil when a label is empty or too long.
    static func labels(of host: String) -> Name? {
        var name: Name = []
        for label in (host.hasSuffix(".") ? host.dropLast() : host[...]).split(separator: ".", omittingEmptySubsequences: false) {
            guard 1...63 ~= label.utf8.count else { return nil }
            name += [UInt8(label.utf8.count)] + label.utf8.map(small)
        }
        return name.count < 255 ? name + [0] : nil
    }

    private static func small(_ byte: UInt8) -> UInt8 { UInt8(ascii: "A")...UInt8(ascii: "Z") ~= byte ? byte | 0x20 : byte }

    /// The query: one question of class IN, with recursion desired.
    var bytes: [UInt8] {
        let header: [UInt8] = [UInt8(id >> 8), UInt8(id & 0xFF), 1, 0, 0, 1, 0, 0, 0, 0, 0, 0]
        return header + name + [0, UInt8(kind.rawValue), 0, 1]
    }

    /// Returns nil if the bytes are not a response to this query.
    func answer(in bytes: [UInt8]) -> Answer? {
        func number(_ position: Int) -> Int { Int(bytes[position]) << 8 | Int(bytes[position + 1]) }
        func bits(_ position: Int, _ count: Int) -> UInt64 { bytes[position..<position + count].reduce(0) { $0 << 8 | UInt64($1) } }
        guard bytes.count >= Self.headerBytes, number(0) == Int(id), bytes[2] & 0x80 != 0 else { return nil }
        var answer = Answer(code: Int(bytes[3] & 0x0F), isTruncated: bytes[2] & 0x02 != 0)
        // An error response need not repeat the question.
        if number(4) == 0, answer.code != 0 || answer.isTruncated { return answer }
        var position = Self.headerBytes
        guard number(4) == 1, Self.name(in: bytes, &position) == name, position + 4 <= bytes.count, number(position) == kind.rawValue
        else { return nil }
        if answer.isTruncated { return answer }
        position += 4
        var aliases: [Name: Name] = [:]
        var found: [(owner: Name, address: Address)] = []
        for _ in 0..<number(6) {
            guard let owner = Self.name(in: bytes, &position), position + 10 <= bytes.count else { return nil }
            let (type, length) = (number(position), number(position + 8))
            var content = position + 10
            position = content + length
            guard position <= bytes.count else { return nil }
            if type == Self.aliasKind {
                aliases[owner] = Self.name(in: bytes, &content)
            } else if type == kind.rawValue, kind == .ipv4, length == 4 {
                found.append((owner, Address(ipv4: UInt32(bits(content, 4)), port: 0)))
            } else if type == kind.rawValue, kind == .ipv6, length == 16 {
                found.append((owner, Address(high: bits(content, 8), low: bits(content + 8, 8), port: 0)))
            }
        }
        for _ in 0..<Self.aliasLimit { if let next = aliases[answer.alias ?? name] { answer.alias = next } }
        answer.addresses = found.filter { $0.owner == answer.alias ?? name }.map(\.address)
        return answer
    }

    /// Follows compression pointers. Each must point before the part that it ends, which rules out cycles.
    private static func name(in bytes: [UInt8], _ position: inout Int) -> Name? {
        var (place, start) = (position, position)
        var end: Int?
        var name: Name = []
        while place < bytes.count, name.count < 255 {
            let length = Int(bytes[place])
            if length >= 0xC0 {
                guard place + 1 < bytes.count else { return nil }
                end = end ?? place + 2
                place = (length & 0x3F) << 8 | Int(bytes[place + 1])
                guard place < start else { return nil }
                start = place
                continue
            }
            guard length <= 63, place + length < bytes.count else { return nil }
            name += bytes[place...place + length].map(small)
            place += 1 + length
            if length == 0 {
                position = end ?? place
                return name
            }
        }
        return nil
    }
}
