import PatinaCore

/// A parsed DNS query, reduced to the fields that affect the response.
struct DNSQuery: Sendable {
    /// The client's EDNS options (RFC 6891).
    struct Extension: Hashable, Sendable {
        /// The largest UDP payload that it accepts.
        var size: UInt16
        /// The EDNS version. Only version 0 is defined.
        var version: UInt8 = 0
        /// The client subnet option (RFC 7871) as received, without its code and length.
        var subnet: [UInt8]?
        /// For a response: it is valid only for that subnet.
        var isScoped = false
    }

    /// Why a packet gets no response, or only an error header.
    enum Fault: Error, Hashable, Sendable {
        /// The packet is not a query. Responding to it could start an endless exchange.
        case noQuery
        case refused(DNSCode, id: UInt16, flags: UInt16)
    }

    private(set) var id: UInt16
    private(set) var flags: UInt16
    /// The queried name, in the client's original letter case.
    private(set) var name: DNSName
    private(set) var type: DNSType
    private(set) var recordClass: UInt16
    private(set) var edns: Extension?

    var operation: UInt8 { UInt8(flags >> 11 & 15) }
    var wantsRecursion: Bool { flags & 0x0100 != 0 }
    var isCheckingDisabled: Bool { flags & 0x0010 != 0 }

    /// The address in the client subnet option, which a resolver adds on behalf of its client.
    var subnetAddress: Address? {
        guard let subnet = edns?.subnet, subnet[0] == 0, subnet[2] > 0 else { return nil }
        // Trailing zeros are omitted.
        let bytes = Array(subnet[4...]) + [UInt8](repeating: 0, count: 16)
        func number(_ range: Range<Int>) -> UInt64 { bytes[range].reduce(0) { $0 << 8 | UInt64($1) } }
        switch subnet[1] {
        case 1: return Address(ipv4: UInt32(number(0..<4)), port: 0)
        case 2: return Address(high: number(0..<8), low: number(8..<16), port: 0)
        default: return nil
        }
    }

    /// The error code for a well-formed query that is not supported; nil if it is supported.
    var refusal: DNSCode? {
        if operation != 0 { return .notImplemented }
        return (edns?.version ?? 0) > 0 ? .badVersion : nil
    }

    /// - Parameter packet: the message, without the length prefix used over TCP.
    init(_ packet: UnsafeRawBufferPointer) throws(Fault) {
        guard packet.count >= 12 else { throw .noQuery }
        func number(_ position: Int) -> UInt16 { UInt16(packet[position]) << 8 | UInt16(packet[position + 1]) }
        id = number(0)
        flags = number(2)
        guard flags & 0x8000 == 0 else { throw .noQuery }
        // Other opcodes have different message layouts.
        let fault = Fault.refused(flags >> 11 & 15 == 0 ? .malformed : .notImplemented, id: id, flags: flags)
        guard number(4) == 1 else { throw fault }
        var position = 12
        guard let name = Self.readName(packet, &position), position + 4 <= packet.count else { throw fault }
        self.name = name
        type = DNSType(rawValue: number(position))
        recordClass = number(position + 2)
        position += 4
        // Search the remaining sections for the OPT record.
        for _ in 0..<(Int(number(6)) + Int(number(8)) + Int(number(10))) {
            guard let owner = Self.readName(packet, &position), position + 10 <= packet.count else { throw fault }
            let (type, size, length) = (number(position), number(position + 2), Int(number(position + 8)))
            let version = packet[position + 5]
            position += 10
            guard position + length <= packet.count else { throw fault }
            if type == DNSType.opt.rawValue {
                guard edns == nil, owner == .root else { throw fault }
                edns = Extension(size: size, version: version, subnet: Self.subnet(packet, position..<position + length))
            }
            position += length
        }
    }

    /// Compression is not supported: in a query, a pointer could only refer to the question.
    private static func readName(_ packet: UnsafeRawBufferPointer, _ position: inout Int) -> DNSName? {
        let start = position
        while position < packet.count {
            let length = Int(packet[position])
            position += 1 + length
            guard length <= 63, position - start <= 255, position <= packet.count else { return nil }
            if length == 0 { return DNSName(bytes: Array(packet[start..<position])) }
        }
        return nil
    }

    private static func subnet(_ packet: UnsafeRawBufferPointer, _ range: Range<Int>) -> [UInt8]? {
        var position = range.lowerBound
        while position + 4 <= range.upperBound {
            let code = UInt16(packet[position]) << 8 | UInt16(packet[position + 1])
            let length = Int(packet[position + 2]) << 8 | Int(packet[position + 3])
            position += 4
            guard position + length <= range.upperBound else { return nil }
            // The family, two prefix lengths, and an address of at most 16 bytes.
            if code == 8, (4...20).contains(length) { return Array(packet[position..<position + length]) }
            position += length
        }
        return nil
    }
}
