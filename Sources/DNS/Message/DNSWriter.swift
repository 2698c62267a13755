import PatinaCore

/// Writes one message, with names shortened to where they stood before (RFC 1035, section 4.1.4).
struct DNSWriter {
    private(set) var bytes: [UInt8] = []
    /// Where labels begin that a later name may end with.
    private var starts: [Int] = []
    /// Pointers lead no farther.
    private static let farthest = 0x3FFF
    /// Places that are kept: looking through more of them takes longer than it saves bytes.
    private static let startLimit = 256
    private let shortens: Bool

    /// - Parameter shortens: false for one that writes names as they are, and pointers only where it is told to.
    init(shortens: Bool = true, capacity: Int = 512) {
        self.shortens = shortens
        bytes.reserveCapacity(capacity)
    }

    mutating func header(id: UInt16, flags: UInt16, questions: Int, answers: Int, authority: Int, additional: Int) {
        number(id)
        number(flags)
        for count in [questions, answers, authority, additional] { number(UInt16(clamping: count)) }
    }

    mutating func question(_ name: DNSName, _ type: UInt16, _ recordClass: UInt16) {
        self.name(name)
        number(type)
        number(recordClass)
    }

    mutating func record(_ record: DNSRecord, question: DNSName) {
        name(record.owner ?? question)
        body(of: record)
    }

    /// What a record has behind its name.
    mutating func body(of record: DNSRecord) {
        number(record.type.rawValue)
        number(1 as UInt16)
        number(UInt32(record.ttl))
        let place = bytes.count
        number(0 as UInt16)
        content(record.content)
        let length = bytes.count - place - 2
        bytes[place] = UInt8(truncatingIfNeeded: length >> 8)
        bytes[place + 1] = UInt8(truncatingIfNeeded: length)
    }

    /// A name that stands at a place of the message.
    mutating func pointer(to place: Int) { number(0xC000 | UInt16(place)) }

    /// Bytes that were written before.
    mutating func copy(_ part: ArraySlice<UInt8>) { bytes += part }

    /// Ends a message whose header says nothing yet of the last section.
    ///
    /// - Parameters:
    ///   - count: of the records in it.
    ///   - edns: what the client says of itself: who has such a record in a question has one in each answer (RFC 6891, section 6.1.1).
    mutating func end(additional count: Int, _ edns: DNSQuery.Extension?, _ code: DNSCode = .success) {
        let all = UInt16(clamping: count + (edns == nil ? 0 : 1))
        (bytes[10], bytes[11]) = (UInt8(all >> 8), UInt8(truncatingIfNeeded: all))
        if let edns { self.edns(edns, code) }
    }

    /// Bytes of the record that `edns` writes.
    static func length(of edns: DNSQuery.Extension) -> Int { 11 + (edns.subnet.map { $0.count + 4 } ?? 0) }

    /// The OPT record: what the client says of itself, and the network that the answer is for: all.
    mutating func edns(_ edns: DNSQuery.Extension, _ code: DNSCode = .success) {
        bytes.append(0)
        number(DNSType.opt.rawValue)
        number(edns.size)
        // What the header has no room for, the version that is spoken here, and no flags.
        for byte in [code.rawValue >> 4, 0, 0, 0] { bytes.append(byte) }
        guard var subnet = edns.subnet else { return number(0 as UInt16) }
        subnet[3] = 0
        number(UInt16(subnet.count + 4))
        number(8 as UInt16)
        number(UInt16(subnet.count))
        bytes += subnet
    }

    private mutating func content(_ content: DNSRecord.Content) {
        switch content {
        case .address(let address):
            if let ipv4 = address.ipv4 { return number(ipv4) }
            for half in [address.high, address.low] {
                number(UInt32(half >> 32))
                number(UInt32(truncatingIfNeeded: half))
            }
        case .service(let priority, let weight, let port, let target):
            for value in [priority, weight, port] { number(value) }
            // Never shortened (RFC 2782), but others may point to it.
            name(target, mayPoint: false)
        case .alias(let name), .pointer(let name), .nameServer(let name): self.name(name)
        case .authority(let zone):
            name(zone.server)
            name(zone.mailbox)
            for value in [zone.serial, zone.times.refresh, zone.times.retry, zone.times.expire, zone.times.minimum] { number(value) }
        case .text(let text):
            // Strings of a length that fits a byte, one at least.
            var rest = text[...]
            repeat {
                bytes.append(UInt8(min(rest.count, 255)))
                bytes += rest.prefix(255)
                rest = rest.dropFirst(255)
            } while !rest.isEmpty
        }
    }

    private mutating func number(_ value: UInt16) {
        bytes.append(UInt8(value >> 8))
        bytes.append(UInt8(truncatingIfNeeded: value))
    }

    private mutating func number(_ value: UInt32) {
        number(UInt16(value >> 16))
        number(UInt16(truncatingIfNeeded: value))
    }

    mutating func name(_ name: DNSName, mayPoint: Bool = true) {
        guard shortens else {
            bytes += name.bytes
            return
        }
        let label = name.bytes
        var position = 0
        // Known when all of the name is there: a label that is repeated in it would lead behind its end.
        var own: [Int] = []
        defer { starts += own }
        while label[position] > 0 {
            if let place = starts.first(where: { stands(label, from: position, at: $0) }) {
                if mayPoint { return number(0xC000 | UInt16(place)) }
            } else if bytes.count <= Self.farthest, starts.count + own.count < Self.startLimit {
                own.append(bytes.count)
            }
            let end = position + 1 + Int(label[position])
            bytes += label[position..<end]
            position = end
        }
        bytes.append(0)
    }

    /// Whether the rest of a name, letter by letter, is what a reader finds at a place.
    private func stands(_ name: [UInt8], from start: Int, at place: Int) -> Bool {
        var (position, place) = (start, place)
        while true {
            while bytes[place] >= 0xC0 { place = Int(bytes[place] & 0x3F) << 8 | Int(bytes[place + 1]) }
            let length = Int(bytes[place])
            guard name[position] == bytes[place] else { return false }
            if length == 0 { return true }
            for offset in 1...length where name[position + offset] != bytes[place + offset] { return false }
            position += length + 1
            place += length + 1
        }
    }
}
