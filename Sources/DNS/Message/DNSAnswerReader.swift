import PatinaCore

/// Extracts the addresses from an upstream resolver's response, skipping anything that it cannot parse.
struct DNSAnswerReader {
    /// The maximum number of records to read.
    private static let limit = 64

    private let bytes: [UInt8]

    /// - Parameter bytes: at least 12.
    init(_ bytes: [UInt8]) { self.bytes = bytes }

    /// The A, AAAA and CNAME records of the answer section, in order.
    func addresses() -> [DNSRecord] {
        var position = 12
        for _ in 0..<number(4) {
            guard name(&position) != nil else { return [] }
            position += 4
        }
        var records: [DNSRecord] = []
        for _ in 0..<min(number(6), Self.limit) {
            guard let owner = name(&position), position + 10 <= bytes.count else { break }
            let (type, length) = (number(position), number(position + 8))
            position += 10
            let end = position + length
            guard end <= bytes.count else { break }
            if let content = content(type, position, length) { records.append(DNSRecord(owner: owner, ttl: 0, content: content)) }
            position = end
        }
        return records
    }

    private func content(_ type: Int, _ position: Int, _ length: Int) -> DNSRecord.Content? {
        func bits(_ range: Range<Int>) -> UInt64 { bytes[range].reduce(0) { $0 << 8 | UInt64($1) } }
        switch DNSType(rawValue: UInt16(type)) {
        case .a where length == 4: return .address(Address(ipv4: UInt32(bits(position..<position + 4)), port: 0))
        case .aaaa where length == 16:
            return .address(Address(high: bits(position..<position + 8), low: bits(position + 8..<position + 16), port: 0))
        case .cname:
            var position = position
            return name(&position).map { .alias($0) }
        default: return nil
        }
    }

    private func number(_ position: Int) -> Int { Int(bytes[position]) << 8 | Int(bytes[position + 1]) }

    /// Reads a compressed name. Every pointer must point backward.
    private func name(_ position: inout Int) -> DNSName? {
        var (place, end, result) = (position, nil as Int?, [] as [UInt8])
        while place < bytes.count, result.count < 255 {
            let length = Int(bytes[place])
            if length >= 0xC0 {
                guard place + 1 < bytes.count else { return nil }
                let target = (length & 0x3F) << 8 | Int(bytes[place + 1])
                guard target < place else { return nil }
                end = end ?? place + 2
                place = target
                continue
            }
            guard length <= 63, place + 1 + length <= bytes.count else { return nil }
            result += bytes[place...(place + length)]
            place += 1 + length
            if length == 0 {
                position = end ?? place
                return result.count <= 255 ? DNSName(bytes: result) : nil
            }
        }
        return nil
    }
}
